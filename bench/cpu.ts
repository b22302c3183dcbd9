/**
 * CPU time of everything that the benchmark starts, on all cores, softirqs included. It is steadier than
 * throughput where cores are shared. The benchmark runs in a control group of its own, so other programs do not
 * count. Most of the kernel's network work happens in the sender's context and is included; the time of the
 * kernel's softirq threads is added.
 */
import {
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmdirSync,
  writeFileSync,
} from "node:fs";
import { join } from "node:path";
import { assert } from "../src/base/assert.ts";
import { UnavailableError } from "../src/base/errors.ts";
import { hierarchies } from "../src/lab/cgroup.ts";
import { cleanUpAtExit } from "../src/lab/exit.ts";

const PREFIX = "weft-bench-";
const V1_USAGE = "cpuacct.usage";
const SOFTIRQ_THREAD = /^ksoftirqd\//;

interface Meter {
  readonly usage: () => number;
  readonly softirqThreads: readonly string[];
}

let meter: Meter | undefined;

/** Moves this process into a control group of its own. Without it nothing is measured. */
export function startCPUMeter(): { [Symbol.dispose](): void } {
  const { mountPoint, usageOf } = accounting();
  removeUnused(mountPoint);
  const group = join(mountPoint, `${PREFIX}${process.pid}`);
  mkdirSync(group);
  writeFileSync(join(group, "cgroup.procs"), `${process.pid}`);
  meter = { usage: () => usageOf(group), softirqThreads: softirqThreads() };
  const leave = () => {
    meter = undefined;
    writeFileSync(join(mountPoint, "cgroup.procs"), `${process.pid}`);
    removeUnused(mountPoint);
  };
  const forget = cleanUpAtExit(leave);
  return {
    [Symbol.dispose]() {
      forget();
      leave();
    },
  };
}

/** The control group hierarchy that counts CPU time. Version 2 always does. */
export function accounting(): { mountPoint: string; usageOf: (group: string) => number } {
  const mounted = hierarchies();
  const unified = mounted.find(({ version }) => version === 2);
  if (unified !== undefined) {
    const usageOf = (group: string) => parseUsage(readFileSync(join(group, "cpu.stat"), "utf8"));
    return { mountPoint: unified.mountPoint, usageOf };
  }
  const counting = mounted.find(({ mountPoint }) => existsSync(join(mountPoint, V1_USAGE)));
  if (counting === undefined)
    throw new UnavailableError("no mounted control groups count CPU time");
  const usageOf = (group: string) => Number(readFileSync(join(group, V1_USAGE), "utf8")) / 1e9;
  return { mountPoint: counting.mountPoint, usageOf };
}

/** Removes groups of earlier runs. One with running processes stays until the next benchmark. */
function removeUnused(mountPoint: string): void {
  for (const name of readdirSync(mountPoint).filter((one) => one.startsWith(PREFIX))) {
    try {
      rmdirSync(join(mountPoint, name));
    } catch {
      // Another benchmark uses the group, or it is not empty yet.
    }
  }
}

/** CPU time in seconds so far. */
export function readCPUTime(): number {
  assert(meter !== undefined, "the CPU meter has not been started");
  const threads = meter.softirqThreads.map((pid) =>
    parseSchedstat(readFileSync(`/proc/${pid}/schedstat`, "utf8")),
  );
  return threads.reduce((sum, seconds) => sum + seconds, meter.usage());
}

/** Runs a function and returns its result with the CPU time of all cores. */
export async function withCPUTime<Value>(
  action: () => Promise<Value>,
): Promise<{ readonly value: Value; readonly busyS: number }> {
  const before = readCPUTime();
  const value = await action();
  return { value, busyS: readCPUTime() - before };
}

/** Parses a control group's `cpu.stat`. In seconds. */
export function parseUsage(stat: string): number {
  return Number(/^usage_usec (\d+)$/m.exec(stat)?.[1]) / 1e6;
}

/** Parses `/proc/PID/schedstat`: nanoseconds on a core, nanoseconds waiting for one, number of turns. */
export function parseSchedstat(stat: string): number {
  return Number(stat.split(" ")[0]) / 1e9;
}

function softirqThreads(): string[] {
  return readdirSync("/proc").filter((pid) => {
    if (!/^\d+$/.test(pid)) return false;
    try {
      return SOFTIRQ_THREAD.test(readFileSync(`/proc/${pid}/comm`, "utf8"));
    } catch {
      return false; // the thread has ended
    }
  });
}

/** Fields of the "cpu" line of /proc/stat: user nice system idle iowait irq softirq steal. */
const [IDLE_FIELD, IOWAIT_FIELD] = [3, 4];
const FIELDS = 8;

/** Share of all cores' time that was busy between two readings of /proc/stat. */
export function busyShareOf(before: string, after: string): number {
  const ticksOf = (stat: string) => {
    const line = /^cpu +(.*)$/m.exec(stat)?.[1] ?? "";
    return line.split(/\s+/).slice(0, FIELDS).map(Number);
  };
  const earlier = ticksOf(before);
  const spent = ticksOf(after).map((ticks, field) => ticks - (earlier[field] ?? 0));
  const all = spent.reduce((sum, ticks) => sum + ticks, 0);
  const idle = (spent[IDLE_FIELD] ?? 0) + (spent[IOWAIT_FIELD] ?? 0);
  return all === 0 ? 0 : 1 - idle / all;
}
