/** The part "paths": the cost of published ports, compared with plain routing and with proxies. */
import type { Host } from "../../src/lab/host.ts";
import { Lab } from "../../src/lab/lab.ts";
import type { Machine } from "../../src/lab/machine.ts";
import { sendUnpaced } from "../loads/bulk.ts";
import type { Progress } from "../progress.ts";
import { haproxyPath, iptablesPath, nginxStreamPath } from "./alternatives.ts";
import { type LoadResult, measureLoads } from "./measure.ts";
import type { Path } from "./path.ts";
import { routedPath, routedVXLANPath, setUpPlainHosts } from "./plain-hosts.ts";
import { setUpWeftHosts, weftLocalPath, weftRemotePath } from "./weft-hosts.ts";

const ROUNDS = 7;
const ROUNDS_QUICK = 2;
const PATHS = 7;

export interface PathsReport {
  readonly rounds: number;
  readonly loads: readonly LoadResult[];
  /** Missing parts, with the reason. */
  readonly notes: readonly string[];
}

export async function benchPaths(
  options: { readonly isQuick: boolean },
  progress: Progress,
): Promise<PathsReport> {
  progress.part("Paths: four hosts, a client for each path");
  const rounds = options.isQuick ? ROUNDS_QUICK : ROUNDS;
  await using lab = await Lab.create({ hosts: 4, clients: PATHS, images: ["busybox"] });
  const machines = [...lab.clients, ...lab.hosts];
  await Promise.all([...machines.map(manyConnections), ...machines.map(sendUnpaced)]);
  progress.step("forming a cluster, starting the alternatives");
  const paths = await makePaths(lab);
  const loads = await measureLoads(paths, rounds, progress);
  const notes =
    paths.length === PATHS ? [] : ["nginx stream: Debian's libnginx-mod-stream is not installed"];
  return { rounds, loads, notes };
}

async function makePaths(lab: Lab): Promise<Path[]> {
  const [weft, plain] = [
    { entry: lab.host(1), server: lab.host(2) },
    { entry: lab.host(3), server: lab.host(4) },
  ];
  await Promise.all([setUpWeftHosts(weft.entry, weft.server), setUpPlainHosts(plain)]);
  const paths = [
    await routedPath(lab.client(1), plain),
    weftLocalPath(lab.client(2), weft.server),
    await routedVXLANPath(lab.client(3), plain),
    weftRemotePath(lab.client(4), weft.entry),
    await iptablesPath(lab.client(5), plain.entry),
    await haproxyPath(lab.client(6), plain.entry),
    await nginxStreamPath(lab.client(7), plain.entry),
  ];
  return paths.filter((path) => path !== undefined);
}

/**
 * Allows thousands of new connections a second between two addresses: all source ports, with reuse of those in
 * TIME_WAIT. Proxies need it most.
 */
async function manyConnections(machine: Host | Machine): Promise<void> {
  const settings = ["net.ipv4.ip_local_port_range=1024 65535", "net.ipv4.tcp_tw_reuse=1"];
  for (const setting of settings) await machine.execOk(["sysctl", "-qw", setting]);
}
