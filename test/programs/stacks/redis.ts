/** Redis with a replica, and a Sentinel that knows both by name. The client's outage is the time until a failover. */
import assert from "node:assert/strict";
import { Dialogue } from "../clients/dialogue.ts";
import { Ledger } from "../clients/ledger.ts";
import { imageOf, type Program } from "../program.ts";

/** Each server rewrites its configuration at a failover, so the file is in its volume. */
const START = `
cd /data
if [ ! -e redis.conf ]; then
  until [ "$1" = redis-a ] || echo QUIT | timeout 3 nc redis-a 6379; do sleep 1; done
  cp "/etc/$1.conf" redis.conf
fi
shift
exec redis-server /data/redis.conf "$@"`;

const SERVER = "protected-mode no\nappendonly yes\nrepl-diskless-sync-delay 0\nrepl-timeout 15\n";
const SENTINEL = `sentinel resolve-hostnames yes
sentinel announce-hostnames yes
sentinel monitor main redis-a 6379 1
sentinel known-replica main redis-b 6379
sentinel down-after-milliseconds main 5000
sentinel failover-timeout main 10000
`;

export const redis: Program = {
  name: "redis",
  image: imageOf(START, {
    programs: { "/usr/bin/redis-server": "redis-server" },
    files: {
      // Without a required replica, a master that returns during a failover takes writes and loses them.
      "/etc/redis-a.conf": `${SERVER}replica-announce-ip redis-a\nmin-replicas-to-write 1\n`,
      "/etc/redis-b.conf": `${SERVER}replica-announce-ip redis-b\nreplicaof redis-a 6379\n`,
      "/etc/sentinel.conf": SENTINEL,
    },
  }),
  // Operators update one server at a time, so only the master has the version.
  stack: `
services:
  redis-a:
    image: redis
    command: redis-a
    environment: [VERSION=$VERSION]
    volumes: ["redis-a:/data"]
    stop_grace_period: 30s
    deploy:
      endpoint_mode: dnsrr
      placement: { constraints: [node.hostname==n3] }
  redis-b:
    image: redis
    command: redis-b
    volumes: ["redis-b:/data"]
    deploy:
      endpoint_mode: dnsrr
      placement: { constraints: [node.hostname==n2] }
  sentinel:
    image: redis
    command: sentinel --sentinel
    volumes: ["sentinel:/data"]
    deploy:
      endpoint_mode: dnsrr
      placement: { constraints: [node.hostname==n2] }
volumes: { redis-a: {}, redis-b: {}, sentinel: {} }
`,
  client() {
    const [application, operator, writes] = [connections(), connections(), new Ledger()];
    return {
      async use(id) {
        assert.deepEqual(await call(await masterOf(application), `SADD ids ${id}`), [":1"]);
        writes.add(id);
      },
      async check() {
        const master = await masterOf(operator);
        const replica = master === operator.a ? operator.b : operator.a;
        assert((await call(replica, "ROLE")).includes("connected"), "the replica has no master");
        assert((await call(master, "ROLE")).includes("master"), "the master is a replica");
        const state = await call(operator.sentinel, "INFO sentinel");
        assert(state.includes("sentinel_tilt:0"), "Sentinel is in its tilt mode");
        const lost = await writes.lost(() => call(master, "SMEMBERS ids"));
        return { harm: { "lost writes": lost }, hasFailedOver: master === operator.b };
      },
    };
  },
};

type Connections = Readonly<Record<"a" | "b" | "sentinel", Dialogue>>;

function connections(): Connections {
  return {
    a: Dialogue.withPort("redis-a", 6379),
    b: Dialogue.withPort("redis-b", 6379),
    sentinel: Dialogue.withPort("sentinel", 26379),
  };
}

async function masterOf({ a, b, sentinel }: Connections): Promise<Dialogue> {
  const address = await call(sentinel, "SENTINEL get-master-addr-by-name main");
  return address.includes("redis-a") ? a : b;
}

/** The answer to PING marks the end of the command's answer. */
async function call(server: Dialogue, command: string): Promise<readonly string[]> {
  return (await server.ask(`${command}\r\nPING\r\n`, /^\+PONG$/)).slice(0, -1);
}
