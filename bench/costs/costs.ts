/**
 * The part "costs": the CPU time of `docker service logs`, and the bytes that a crashing service writes to the disk. One
 * host has Weft and another has Docker Swarm. Both do the same at the same time, so the machine's load affects them alike.
 */
import { Lab } from "../../src/lab/lab.ts";
import { Cluster } from "../control/cluster.ts";
import type { Progress } from "../progress.ts";
import { type CPUTime, meterHosts } from "../starts/host-cpu.ts";
import { addServices, mountRunDirectories, type Written, writtenForCrash } from "./crash-writes.ts";
import { lineCost } from "./log-lines.ts";

const SIZES = { lines: 200_000, crashes: 20, services: [5, 100] };
const SIZES_QUICK = { lines: 100_000, crashes: 5, services: [5, 30] };

export interface Compared<Value> {
  readonly swarm: Value;
  readonly weft: Value;
}

export interface CostsReport {
  readonly line: Compared<CPUTime>;
  readonly crashes: readonly CrashWrites[];
}

interface CrashWrites extends Compared<Written> {
  /** The number of other services on the host. */
  readonly services: number;
}

export async function benchCosts(
  options: { readonly isQuick: boolean },
  progress: Progress,
): Promise<CostsReport> {
  const sizes = options.isQuick ? SIZES_QUICK : SIZES;
  progress.part("Costs: one host with Weft and one with Docker Swarm");
  await using lab = await Lab.create({ hosts: 2, clients: 0, engine: false });
  for (const host of lab.hosts) {
    await mountRunDirectories(host);
    await host.startEngineWith(["busybox"]);
  }
  const onBoth = async <Value>(work: (cluster: Cluster) => Promise<Value>) => {
    const [swarm, weft] = await Promise.all([
      work(new Cluster("Docker Swarm", [lab.host(1)])),
      work(new Cluster("Weft", [lab.host(2)])),
    ]);
    return { swarm, weft };
  };
  await onBoth((cluster) => cluster.form());
  progress.step(`a log of ${sizes.lines} lines`);
  const line = await onBoth((cluster) =>
    lineCost(cluster, sizes.lines, meterHosts(lab, cluster.hosts)),
  );
  const crashes: CrashWrites[] = [];
  for (const services of sizes.services) {
    progress.step(`${sizes.crashes} crashes beside ${services} services`);
    await onBoth((cluster) => addServices(cluster, crashes.at(-1)?.services ?? 0, services));
    const written = await onBoth((cluster) => writtenForCrash(cluster, sizes.crashes));
    crashes.push({ services, ...written });
  }
  return { line, crashes };
}
