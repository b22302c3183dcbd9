/** The service and the requests whose instructions a guest counts. */
import { writeFileSync } from "node:fs";
import { LabError } from "../../src/lab/errors.ts";
import type { Host } from "../../src/lab/host.ts";
import type { Place } from "../../src/lab/place.ts";
import { until } from "../../src/lab/until.ts";
import type { Cluster } from "../control/cluster.ts";
import { askWithWrk, type WrkInit, type WrkResult } from "../loads/http.ts";
import type { Target } from "../loads/load.ts";

/** Small answers on kept connections, a new connection for each of them, or answers of 1 MiB. */
export type RequestKind = "kept" | "new" | "large";

/** A client, and the address at which it reaches nginx. */
export interface Way {
  readonly client: Place;
  readonly target: Target;
}

export const ROUNDS = 3;
export const SERVICE = "web";
export const PUBLISHED_PORT = 8080;
export const TARGET_PORT = 80;
export const CONFIG_TARGET = "/etc/nginx/nginx.conf";
const CONFIG_FILE = "/run/nginx.conf";
/** No log: its reader is among the stopped daemons. */
const NGINX_CONFIG = `user nginx;
worker_processes 1;
events { worker_connections 4096; }
http {
  access_log off;
  keepalive_requests 100000000;
  server {
    listen ${TARGET_PORT};
    location / { return 200 "weft\\n"; }
    location = /echo { return 200 $args; }
    location = /large { alias /usr/share/nginx/slow; }
  }
}
`;
const LOADS: Readonly<Record<RequestKind, WrkInit>> = {
  kept: { connections: 8 },
  new: { connections: 8, closes: true },
  large: { connections: 1, path: "/large" },
};
/** A millisecond of the guest has a million instructions. */
const LOAD_MS = 250;
/** The guest's clock also counts the time without instructions. A load with more of it fails. */
const IDLE_MS_MAX = 10;

/** Returns the file's path on the host. */
export function writeConfig(host: Host): string {
  writeFileSync(host.path(CONFIG_FILE), NGINX_CONFIG);
  return CONFIG_FILE;
}

/** Publishes nginx with one task on `server`. `flags`: further ones of `docker service create`. */
export async function publish(
  cluster: Cluster,
  server: Host,
  flags: readonly string[] = [],
): Promise<void> {
  const { manager } = cluster;
  await cluster.docker(manager, ["config", "create", SERVICE, writeConfig(manager)]);
  await createNginx(cluster, SERVICE, server, [
    ...["--config", `source=${SERVICE},target=${CONFIG_TARGET}`],
    ...["--publish", `${PUBLISHED_PORT}:${TARGET_PORT}`, ...flags],
  ]);
}

/** Resolves when the service's only task runs. */
export async function createNginx(
  cluster: Cluster,
  name: string,
  host: Host,
  flags: readonly string[],
): Promise<void> {
  await cluster.docker(cluster.manager, [
    ...["service", "create", "--detach", "--no-resolve-image", "--name", name],
    ...["--constraint", `node.hostname==${host.name}`, ...flags],
    await cluster.imageID("nginx"),
  ]);
  await cluster.untilRunningQuietly(1, name);
  process.stderr.write(`${cluster.kind}: ${name} runs\n`);
}

/** Thousands of instructions for a request, or for 1,000 bytes of large answers. Stop the daemons first. */
export async function costOf(way: Way, kind: RequestKind): Promise<number> {
  const { durationUs, idleMs, requests, bytes } = await sendRequests(way, kind);
  if (idleMs > IDLE_MS_MAX)
    throw new LabError(`the processor was idle for ${idleMs} ms between ${kind} requests`);
  return durationUs / (kind === "large" ? bytes / 1_000 : requests);
}

/** Throws if a request fails. */
export async function sendRequests({ client, target }: Way, kind: RequestKind): Promise<WrkResult> {
  const result = await askWithWrk(client, target, { ...LOADS[kind], durationMs: LOAD_MS });
  if (result.failed > 0)
    throw new LabError(
      `${result.failed} of ${result.requests} requests to ${target.address} failed`,
    );
  return result;
}

/** Resolves when nginx has returned the text. */
export async function untilAnswered({ client, target }: Way, text = "weft"): Promise<void> {
  const url = `http://${target.address}:${target.port}/echo?${text}`;
  const argv = ["curl", "--silent", "--max-time", "2", url];
  const isAnswered = async () => (await client.exec(argv)).stdout === text;
  await until(isAnswered, { what: `${url} to answer`, intervalMs: 500, timeoutMs: 120_000 });
}
