/** Memory and CPU time of a cluster's own programs on an idle worker. */
import { setTimeout as pause } from "node:timers/promises";
import type { Host } from "../../src/lab/host.ts";
import { parseSchedstat } from "../cpu.ts";
import type { ClusterKind } from "./cluster.ts";

/** Matches the command lines of the programs and of their monitors, but not of containers' shims. */
const PROGRAMS: Readonly<Record<ClusterKind, RegExp>> = {
  Weft: /(^|\/)(weft|cli\/main\.(js|ts)|keeper\/main\.(js|ts))\b.*\b(daemon|keeper)|keeper\/main\.(js|ts)|^(nft|ip) .*\bmonitor\b/,
  "Docker Swarm": /^(\S*\/)?(dockerd|containerd)( |$)/,
};

export interface Footprint {
  /** Resident bytes by command. */
  readonly programs: readonly { readonly program: string; readonly residentBytes: number }[];
  /** RSS: shared memory counts for each program. */
  readonly residentBytes: number;
  /** PSS: shared memory is divided among all programs that share it, also on the other lab hosts. */
  readonly proportionalBytes: number;
  /** As a share of one core. */
  readonly cpuShare: number;
}

export async function footprintOf(
  host: Host,
  kind: ClusterKind,
  restMs: number,
): Promise<Footprint> {
  const before = await programsOf(host, kind);
  const start = performance.now();
  await pause(restMs);
  const after = await programsOf(host, kind);
  const seconds = (performance.now() - start) / 1_000;
  return {
    programs: after.map(({ program, residentBytes }) => ({ program, residentBytes })),
    residentBytes: sum(after, "residentBytes"),
    proportionalBytes: sum(after, "proportionalBytes"),
    cpuShare: (sum(after, "cpuS") - sum(before, "cpuS")) / seconds,
  };
}

interface Program {
  readonly program: string;
  readonly residentBytes: number;
  readonly proportionalBytes: number;
  readonly cpuS: number;
}

function sum(
  programs: readonly Program[],
  key: "residentBytes" | "proportionalBytes" | "cpuS",
): number {
  return programs.reduce((total, program) => total + program[key], 0);
}

/** Reads the host's own process namespace, so programs of other hosts are not counted. */
async function programsOf(host: Host, kind: ClusterKind): Promise<Program[]> {
  const listed = await host.execOk(["ps", "-eo", "pid=,rss=,args=", "-ww"]);
  const rows = listed.split("\n").flatMap((line) => {
    const [, pid = "", kilobytes = "", args = ""] = /^ *(\d+) +(\d+) (.*)$/.exec(line) ?? [];
    return PROGRAMS[kind].test(args) ? [{ pid, kilobytes, args }] : [];
  });
  return await Promise.all(
    rows.map(async ({ pid, kilobytes, args }) => ({
      program: args,
      residentBytes: Number(kilobytes) * 1_024,
      proportionalBytes: pssOf(await host.execOk(["cat", `/proc/${pid}/smaps_rollup`])),
      cpuS: await cpuSecondsOf(host, pid),
    })),
  );
}

function pssOf(rollup: string): number {
  return Number(/^Pss: +(\d+) kB$/m.exec(rollup)?.[1]) * 1_024;
}

/** The CPU time of a process' threads. Its `stat` counts in hundredths of a second, which is too coarse at rest. */
async function cpuSecondsOf(host: Host, pid: string): Promise<number> {
  const threads = (await host.execOk(["ls", `/proc/${pid}/task`])).trim().split("\n");
  const files = threads.map((thread) => `/proc/${pid}/task/${thread}/schedstat`);
  const lines = (await host.execOk(["cat", ...files])).trim().split("\n");
  return lines.reduce((total, line) => total + parseSchedstat(line), 0);
}
