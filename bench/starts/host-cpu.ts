/** CPU time of lab hosts and of Weft's programs on them, counted by control groups. Ended children are included. */
import { mkdirSync, readdirSync, readlinkSync, writeFileSync } from "node:fs";
import { basename, join } from "node:path";
import { CGROUP_PREFIX } from "../../src/lab/directories.ts";
import type { Host } from "../../src/lab/host.ts";
import type { Lab } from "../../src/lab/lab.ts";
import { accounting } from "../cpu.ts";

export interface CPUTime {
  /** The Engine, containerd, the containers and Weft. */
  readonly wholeMs: number;
  /** The daemon, the keeper and the programs that they start. */
  readonly ownMs: number;
}

export const ENGINE_PROGRAMS = new Set(["dockerd", "containerd"]);

/**
 * Moves the hosts' programs into the control groups that their containers run in, and returns a function that reads
 * the CPU time from now on. No container may run yet, because its shim would count as a program of Weft.
 */
export function meterHosts(lab: Lab, hosts: readonly Host[]): () => CPUTime {
  const { usageOf } = accounting();
  const groups = hosts.map((host) => groupHost(lab, host));
  const sumMs = (part: "whole" | "own") =>
    groups.reduce((sum, group) => sum + usageOf(group[part]) * 1_000, 0);
  const before = { wholeMs: sumMs("whole"), ownMs: sumMs("own") };
  return () => ({ wholeMs: sumMs("whole") - before.wholeMs, ownMs: sumMs("own") - before.ownMs });
}

function groupHost(lab: Lab, host: Host): { readonly whole: string; readonly own: string } {
  const { mountPoint } = accounting();
  const whole = join(mountPoint, `${CGROUP_PREFIX}${lab.id}`, host.name);
  const [engine, own] = [join(whole, "engine"), join(whole, "weft")];
  mkdirSync(engine);
  mkdirSync(own);
  for (const { pid, program } of processesOf(host)) {
    try {
      writeFileSync(join(ENGINE_PROGRAMS.has(program) ? engine : own, "cgroup.procs"), pid);
    } catch (error) {
      // The process may have ended.
      if ((error as NodeJS.ErrnoException).code !== "ESRCH") throw error;
    }
  }
  return { whole, own };
}

export function processesOf(
  host: Host,
): readonly { readonly pid: string; readonly program: string }[] {
  const namespace = readlinkSync(`/proc/${host.pid}/ns/pid`);
  return readdirSync("/proc").flatMap((pid) => {
    try {
      if (readlinkSync(`/proc/${pid}/ns/pid`) !== namespace) return [];
      return [{ pid, program: basename(readlinkSync(`/proc/${pid}/exe`)) }];
    } catch {
      return []; // the entry is no process, or the process has ended
    }
  });
}
