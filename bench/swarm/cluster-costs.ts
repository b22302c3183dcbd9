/**
 * A program for a guest whose clock counts instructions (test/kernel/run.sh). It measures Docker Swarm and then Weft, each
 * on three hosts: the cost of a request to a published port, and of the daemons at rest.
 */
import { setTimeout as pause } from "node:timers/promises";
import { Lab } from "../../src/lab/lab.ts";
import { runOk } from "../../src/lab/process.ts";
import { Cluster, type ClusterKind } from "../control/cluster.ts";
import { secondsAtRest, stopDaemons, withoutDaemons } from "../emulator/daemons.ts";
import { sendResult } from "../emulator/guest-program.ts";
import { costOf, PUBLISHED_PORT, publish, ROUNDS, untilAnswered } from "../emulator/requests.ts";
import { type ClusterCosts, PATHS, type PathName } from "./costs.ts";

/** Docker's daemons take each other for dead if they are stopped again at once. */
const AWAKE_MS = 2_000;
/** The daemons read the ends of the requests' connections within this time. */
const SETTLE_MS = 120_000;
/** Covers the daemons' periodic work. Go collects garbage every two minutes, which is a third of an idle Engine's work. */
const REST_MS = 240_000;
/** Docker's mesh needs IPVS. The Engine cannot load modules from a host of the lab. */
const MODULES = ["br_netfilter", "vxlan", "ip_vs", "ip_vs_rr", "xt_ipvs", "nf_conntrack", "veth"];

await runOk(["modprobe", "--all", ...MODULES]);
// The namespaces of Docker's mesh take this setting from the first one, where an Engine sets it on a real host.
await runOk(["sysctl", "-qw", "net.ipv4.ip_forward=1"]);
for (const kind of ["Docker Swarm", "Weft"] as const) {
  sendResult(await costsOf(kind));
  stopDaemons();
}
process.exit();

async function costsOf(kind: ClusterKind): Promise<ClusterCosts> {
  const lab = await Lab.create({ hosts: 3, clients: 1, images: ["nginx"] });
  const cluster = new Cluster(kind, lab.hosts);
  await cluster.form();
  const server = lab.host(2);
  await publish(cluster, server);
  const requests: Record<PathName, number[]> = {
    "kept-local": [],
    "kept-remote": [],
    "new-local": [],
    "new-remote": [],
  };
  for (let round = 0; round < ROUNDS; round++) {
    for (const path of PATHS) {
      const entry = path.endsWith("local") ? server : cluster.manager;
      const way = { client: lab.client(), target: { address: entry.ip, port: PUBLISHED_PORT } };
      await pause(AWAKE_MS);
      await untilAnswered(way);
      const load = path.startsWith("new") ? "new" : "kept";
      requests[path].push(await withoutDaemons(() => costOf(way, load)));
    }
  }
  await pause(SETTLE_MS);
  const before = secondsAtRest();
  await pause(REST_MS);
  const atRest = ((secondsAtRest() - before) / REST_MS) * 1e6;
  return { kind, requests, atRest };
}
