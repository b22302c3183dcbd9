/**
 * `node worker.ts PLAN`, run in a host's network: applies a mesh of many services to the kernel, changes one endpoint
 * repeatedly, and prints the times. The kernel keeps the mesh when this program has ended. `node worker.ts PLAN start`
 * then measures the start of another process on that kernel.
 */
import { readFileSync } from "node:fs";
import { timed } from "../../src/lab/timed.ts";
import { Datapath } from "../../src/node/datapath/datapath.ts";
import { openHostKernel } from "../host-kernel.ts";
import { type ScaleInit, scaleView, withDraining } from "./view.ts";

export interface ScalePlan extends ScaleInit {
  /** How many times one endpoint is changed. */
  readonly changes: number;
}

export interface ScaleTimes {
  readonly firstApplyMs: number;
  readonly changeMs: readonly number[];
  /** Commands of the last change: what the plan found to do. */
  readonly changeCommands: number;
  /** An apply that finds nothing to do. */
  readonly idleMs: number;
  /** CPU time of this process for one change, the kernel's work for it included. */
  readonly cpuMsPerChange: number;
  readonly kernelBytes: number;
}

/**
 * The start of a datapath on a kernel that has the whole mesh already. It reads the state back and compares it, and
 * changes nothing.
 */
export interface StartTimes {
  readonly adoptMs: number;
  /** CPU time of all threads. It depends less on other programs. */
  readonly adoptCPUMs: number;
  readonly residentBytes: number;
}

const INIT = {
  memoPath: "/run/bench-datapath.json",
};

async function start(plan: ScalePlan): Promise<void> {
  const view = scaleView(plan);
  const before = process.cpuUsage();
  const adoptMs = await timed(async () => {
    const components = await openHostKernel();
    const { changes } = await new Datapath(components, INIT).apply(view);
    if (changes > 0) throw new Error(`a successor found ${changes} things to change`);
    components.nft.close();
  });
  const { user, system } = process.cpuUsage(before);
  const adoptCPUMs = (user + system) / 1_000;
  const times: StartTimes = { adoptMs, adoptCPUMs, residentBytes: process.memoryUsage.rss() };
  process.stdout.write(JSON.stringify(times));
}

async function main(plan: ScalePlan): Promise<void> {
  const components = await openHostKernel();
  const datapath = new Datapath(components, INIT);
  const view = scaleView(plan);
  const kernelBefore = kernelBytes();
  const firstApplyMs = await timed(() => datapath.apply(view));
  const kernelAfter = kernelBytes();
  const changeMs: number[] = [];
  let changeCommands = 0;
  const cpuBefore = process.cpuUsage();
  for (let change = 0; change < plan.changes; change++) {
    const service = Math.floor((plan.services * change) / plan.changes);
    const changed = withDraining(view, service, change + 2);
    changeMs.push(
      await timed(async () => {
        const { changes } = await datapath.apply(changed);
        changeCommands = changes;
      }),
    );
    await datapath.apply(view);
  }
  const cpu = process.cpuUsage(cpuBefore);
  const idleMs = await timed(() => datapath.apply(view));
  const times: ScaleTimes = {
    firstApplyMs,
    changeMs,
    changeCommands,
    idleMs,
    cpuMsPerChange: (cpu.user + cpu.system) / 1_000 / (2 * plan.changes),
    kernelBytes: kernelAfter - kernelBefore,
  };
  process.stdout.write(JSON.stringify(times));
  components.nft.close();
}

/** The kernel's own memory: slabs, vmalloc and per-CPU memory. Other programs change it too. */
function kernelBytes(): number {
  const meminfo = readFileSync("/proc/meminfo", "utf8");
  const kilobytes = (name: string) =>
    Number(new RegExp(`^${name}: +(\\d+) kB`, "m").exec(meminfo)?.[1] ?? 0);
  return ["Slab", "VmallocUsed", "Percpu"].reduce((sum, name) => sum + kilobytes(name), 0) * 1_024;
}

if (import.meta.main) {
  const plan = JSON.parse(process.argv[2] ?? "{}") as ScalePlan;
  await (process.argv[3] === "start" ? start(plan) : main(plan));
}
