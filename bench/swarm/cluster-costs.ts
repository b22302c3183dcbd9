/**
 * A program for a guest whose clock counts instructions (test/kernel/run.sh). It measures Docker Swarm and then Weft, each
 * on three hosts: the cost of a request to a published port, and of the daemons at rest.
 */
import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { setTimeout as pause } from "node:timers/promises";
import { LabError } from "../../src/lab/errors.ts";
import type { Host } from "../../src/lab/host.ts";
import { Lab } from "../../src/lab/lab.ts";
import type { Machine } from "../../src/lab/machine.ts";
import { runOk } from "../../src/lab/process.ts";
import { Cluster, type ClusterKind } from "../control/cluster.ts";
import { parseSchedstat } from "../cpu.ts";
import { askWithWrk } from "../loads/http.ts";
import { type ClusterCosts, lineOf, PATHS, type PathName } from "./costs.ts";

const ROUNDS = 3;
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
/** The daemons read the ends of the requests' connections within this time. */
const SETTLE_MS = 120_000;
/** Covers the daemons' periodic work. Go collects garbage every two minutes, which is a third of an idle Engine's work. */
const REST_MS = 240_000;
/** Docker's daemons take each other for dead if they are stopped again at once. */
const AWAKE_MS = 2_000;
/** Docker's mesh needs IPVS. The Engine cannot load modules from a host of the lab. */
const MODULES = ["br_netfilter", "vxlan", "ip_vs", "ip_vs_rr", "xt_ipvs", "nf_conntrack", "veth"];

/** The daemons of clusters that were measured. They stay stopped, because taking hosts down takes longer than the rest. */
const measured = new Set<number>();

await runOk(["modprobe", "--all", ...MODULES]);
// The namespaces of Docker's mesh take this setting from the first one, where an Engine sets it on a real host.
await runOk(["sysctl", "-qw", "net.ipv4.ip_forward=1"]);
for (const kind of ["Docker Swarm", "Weft"] as const) {
  process.stdout.write(lineOf(await costsOf(kind)));
  for (const pid of daemons()) {
    process.kill(pid, "SIGSTOP");
    measured.add(pid);
  }
}
process.exit();

async function costsOf(kind: ClusterKind): Promise<ClusterCosts> {
  const lab = await Lab.create({ hosts: 3, clients: 1, images: ["nginx"] });
  const cluster = new Cluster(kind, lab.hosts);
  await cluster.form();
  const server = lab.host(2);
  writeFileSync(cluster.manager.path(CONFIG_FILE), NGINX_CONFIG);
  await cluster.docker(cluster.manager, ["config", "create", "nginx", CONFIG_FILE]);
  await cluster.docker(cluster.manager, [
    ...["service", "create", "--detach", "--no-resolve-image", "--name", SERVICE],
    ...["--config", "source=nginx,target=/etc/nginx/nginx.conf"],
    ...["--constraint", `node.hostname==${server.name}`, "--publish", `${PORT}:80`],
    await cluster.imageID("nginx"),
  ]);
  await cluster.untilRunning(1, SERVICE);
  process.stderr.write(`${kind}: the service runs\n`);
  for (const host of lab.hosts) await untilAnswered(cluster, lab.client(), host);
  const requests: Record<PathName, number[]> = {
    "kept-local": [],
    "kept-remote": [],
    "new-local": [],
    "new-remote": [],
  };
  for (let round = 0; round < ROUNDS; round++) {
    for (const path of PATHS) {
      const entry = path.endsWith("local") ? server : cluster.manager;
      await pause(AWAKE_MS);
      await untilAnswered(cluster, lab.client(), entry);
      requests[path].push(await withoutDaemons(() => costOf(lab.client(), entry, path)));
    }
  }
  await pause(SETTLE_MS);
  const before = secondsAtRest();
  await pause(REST_MS);
  const atRest = ((secondsAtRest() - before) / REST_MS) * 1e6;
  return { kind, requests, atRest };
}

async function untilAnswered(cluster: Cluster, client: Machine, host: Host): Promise<void> {
  const argv = ["curl", "--silent", "--fail", "--max-time", "2", `http://${host.ip}:${PORT}/`];
  const isAnswered = async () => (await client.exec(argv)).code === 0;
  await cluster.until(isAnswered, `${host.name} to answer`);
}

/** Thousands of instructions for a request. */
async function costOf(client: Machine, entry: Host, path: PathName): Promise<number> {
  const target = { address: entry.ip, port: PORT };
  const closes = path.startsWith("new");
  const init = { connections: CONNECTIONS, closes };
  const { requests, failed, durationUs } = await askWithWrk(client, target, init);
  if (failed > 0)
    throw new LabError(`${failed} of ${requests} requests through ${entry.name} failed`);
  return durationUs / requests;
}

/** The daemons' own work is measured by itself. They stop for the second or so that a load takes. */
async function withoutDaemons<Value>(action: () => Promise<Value>): Promise<Value> {
  const pids = daemons();
  for (const pid of pids) process.kill(pid, "SIGSTOP");
  try {
    return await action();
  } finally {
    for (const pid of pids) process.kill(pid, "SIGCONT");
  }
}

/** The daemons of the present cluster. Nothing else runs in the guest. */
function daemons(): readonly number[] {
  return running(/(^|\/)(dockerd|containerd|node|weft[^/]*)$/);
}

function running(program: RegExp): readonly number[] {
  const pids = readdirSync("/proc").map(Number).filter(Number.isInteger);
  return pids.filter(
    (pid) => pid !== process.pid && !measured.has(pid) && program.test(programOf(pid)),
  );
}

function programOf(pid: number): string {
  try {
    return readFileSync(`/proc/${pid}/cmdline`, "utf8").split("\0")[0] ?? "";
  } catch {
    return ""; // the process has ended
  }
}

/**
 * CPU time of the daemons and of the tools with which Weft follows changes in the kernel. containerd is left out. Both
 * clusters need it for the same work, and in some guests its runtime wakes up hundreds of times a second.
 */
function secondsAtRest(): number {
  const threads = running(/(^|\/)(dockerd|node|weft[^/]*|nft|ip)$/).flatMap((pid) =>
    readdirSync(`/proc/${pid}/task`).map((thread) => `/proc/${pid}/task/${thread}/schedstat`),
  );
  return threads.reduce((sum, file) => sum + parseSchedstat(readFileSync(file, "utf8")), 0);
}
