/** Memory and CPU time of the daemons on an idle node. Both clusters need the Docker Engine, so it counts for both. */
import { setTimeout as pause } from "node:timers/promises";
import type { Host } from "../../src/lab/host.ts";
import { parseSchedstat } from "../cpu.ts";

/** Matches the command lines of the Engine's daemons, but not of containers' shims. */
const ENGINE = /^(\S*\/)?(dockerd|containerd)( |$)/;
/** The same for Weft's daemon, its keeper and its etcd. */
const WEFT = /\/main\.(js|ts) (daemon|keeper)\b|^\S*etcd --name=/;

export interface Usage {
  readonly proportionalBytes: number;
  /** As a share of one core. */
  readonly cpuShare: number;
}

export interface Footprint {
  readonly all: Usage;
  /** Undefined on a host without Weft. */
  readonly weft: Usage | undefined;
}

export async function footprintOf(host: Host, restMs: number): Promise<Footprint> {
  const [engine, weft] = [await pidsOf(host, ENGINE), await pidsOf(host, WEFT)];
  const [all, own] = await Promise.all([
    usageOf(host, [...engine, ...weft], restMs),
    weft.length === 0 ? undefined : usageOf(host, weft, restMs),
  ]);
  return { all, weft: own };
}

/** Reads the host's own process namespace, so programs of other hosts are not counted. */
async function pidsOf(host: Host, programs: RegExp): Promise<readonly string[]> {
  const listed = await host.execOk(["ps", "-eo", "pid=,args=", "-ww"]);
  return listed.split("\n").flatMap((line) => {
    const [, pid = "", args = ""] = /^ *(\d+) (.*)$/.exec(line) ?? [];
    return programs.test(args) ? [pid] : [];
  });
}

async function usageOf(host: Host, pids: readonly string[], restMs: number): Promise<Usage> {
  const beforeS = await cpuSecondsOf(host, pids);
  const start = performance.now();
  await pause(restMs);
  const usedS = (await cpuSecondsOf(host, pids)) - beforeS;
  const seconds = (performance.now() - start) / 1_000;
  const smaps = await host.execOk(["cat", ...pids.map((pid) => `/proc/${pid}/smaps`)]);
  return { proportionalBytes: proportionalBytesOf(smaps), cpuShare: usedS / seconds };
}

/**
 * The sum of the processes' PSS on a machine of their own, from their /proc/PID/smaps. The kernel's figure would divide a
 * program's code among all lab hosts. Here each mapping of a file counts once, for the process that has most of it.
 */
export function proportionalBytesOf(smaps: string): number {
  let anonymous = 0;
  const ofFiles = new Map<string, number>();
  for (const mapping of smaps.split(/^(?=[\da-f]+-[\da-f]+ )/m)) {
    const kilobytes = (field: string) =>
      Number(new RegExp(`^${field}: +(\\d+)`, "m").exec(mapping)?.[1]);
    const offsetAndFile = mapping.split(" ", 5).slice(2).join();
    const shared = kilobytes("Rss") - kilobytes("Anonymous");
    anonymous += kilobytes("Anonymous");
    ofFiles.set(offsetAndFile, Math.max(shared, ofFiles.get(offsetAndFile) ?? 0));
  }
  return 1_024 * [...ofFiles.values()].reduce((sum, kilobytes) => sum + kilobytes, anonymous);
}

/** The CPU time of the processes' threads. Their `stat` counts in hundredths of a second, which is too coarse at rest. */
async function cpuSecondsOf(host: Host, pids: readonly string[]): Promise<number> {
  const tasks = pids.map((pid) => `/proc/${pid}/task`);
  const find = [
    "find",
    ...tasks,
    "-maxdepth",
    "2",
    "-name",
    "schedstat",
    "-exec",
    "cat",
    "{}",
    "+",
  ];
  const lines = (await host.execOk(find)).trim().split("\n");
  return lines.reduce((total, line) => total + parseSchedstat(line), 0);
}
