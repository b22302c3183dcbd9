import type { Program } from "../program.ts";
import { beanstalkd } from "./beanstalkd.ts";
import { etcd } from "./etcd.ts";
import { events } from "./events.ts";
import { haproxy } from "./haproxy.ts";
import { memcached } from "./memcached.ts";
import { mosquitto } from "./mosquitto.ts";
import { postgres } from "./postgres.ts";
import { redis } from "./redis.ts";
import { writer } from "./writer.ts";

export const PROGRAMS: readonly Program[] = [
  etcd,
  redis,
  mosquitto,
  postgres,
  events,
  writer,
  beanstalkd,
  haproxy,
  memcached,
];
