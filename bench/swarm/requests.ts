/** The service and the requests whose instructions a guest counts. */
import { writeFileSync } from "node:fs";
import { setTimeout as pause } from "node:timers/promises";
import { LabError } from "../../src/lab/errors.ts";
import type { Host } from "../../src/lab/host.ts";
import type { Machine } from "../../src/lab/machine.ts";
import type { Cluster } from "../control/cluster.ts";
import { askWithWrk } from "../loads/http.ts";
import type { PathName } from "./costs.ts";
import { withoutDaemons } from "./daemons.ts";

export const ROUNDS = 3;
const PORT = 8080;
const CONFIG_FILE = "/run/nginx.conf";
/** No log: its reader is among the stopped daemons. */
const NGINX_CONFIG = `user nginx;
worker_processes 1;
events { worker_connections 4096; }
http {
  access_log off;
  keepalive_requests 100000000;
  server { listen 80; location / { return 200 "weft\\n"; } }
}
`;
const SERVICE = "web";
/** Enough connections that the only processor never waits. */
const CONNECTIONS = 8;
/** Docker's daemons take each other for dead if they are stopped again at once. */
const AWAKE_MS = 2_000;

/** Publishes nginx with one task on `server`, and waits until all hosts answer the client. */
export async function publish(cluster: Cluster, client: Machine, server: Host): Promise<void> {
  writeFileSync(cluster.manager.path(CONFIG_FILE), NGINX_CONFIG);
  await cluster.docker(cluster.manager, ["config", "create", "nginx", CONFIG_FILE]);
  await cluster.docker(cluster.manager, [
    ...["service", "create", "--detach", "--no-resolve-image", "--name", SERVICE],
    ...["--config", "source=nginx,target=/etc/nginx/nginx.conf"],
    ...["--constraint", `node.hostname==${server.name}`, "--publish", `${PORT}:80`],
    await cluster.imageID("nginx"),
  ]);
  await cluster.untilRunningQuietly(1, SERVICE);
  process.stderr.write(`${cluster.kind}: the service runs\n`);
  for (const host of cluster.hosts) await untilAnswered(cluster, client, host);
}

export async function unpublish(cluster: Cluster): Promise<void> {
  await cluster.docker(cluster.manager, ["service", "rm", SERVICE]);
  await cluster.docker(cluster.manager, ["config", "rm", "nginx"]);
}

/** Thousands of instructions for a request. */
export async function costOf(
  cluster: Cluster,
  client: Machine,
  entry: Host,
  path: PathName,
): Promise<number> {
  await pause(AWAKE_MS);
  await untilAnswered(cluster, client, entry);
  const target = { address: entry.ip, port: PORT };
  const closes = path.startsWith("new");
  const init = { connections: CONNECTIONS, closes };
  const { requests, failed, durationUs } = await withoutDaemons(() =>
    askWithWrk(client, target, init),
  );
  if (failed > 0)
    throw new LabError(`${failed} of ${requests} requests through ${entry.name} failed`);
  return durationUs / requests;
}

async function untilAnswered(cluster: Cluster, client: Machine, host: Host): Promise<void> {
  const argv = ["curl", "--silent", "--fail", "--max-time", "2", `http://${host.ip}:${PORT}/`];
  const isAnswered = async () => (await client.exec(argv)).code === 0;
  await cluster.until(isAnswered, `${host.name} to answer`);
}
