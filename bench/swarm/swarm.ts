/**
 * The part "swarm": what a request to a published port costs with Weft and with Docker Swarm's own mesh, on the
 * kernels of Debian 12 and 13. They run in an emulator that counts instructions, so the figures do not depend on this
 * machine's load, and small changes show.
 */
import { runInGuest } from "../emulator/guest-program.ts";
import type { Progress } from "../progress.ts";
import type { ClusterCosts } from "./costs.ts";

/** Debian's releases, as test/kernel/run.sh names them. */
export const RELEASES = ["bookworm", "trixie"] as const;
export type Release = (typeof RELEASES)[number];

export interface KernelCosts {
  readonly release: Release;
  readonly kernel: string;
  readonly clusters: readonly ClusterCosts[];
}

export interface SwarmReport {
  readonly kernels: readonly KernelCosts[];
}

export async function benchSwarm(progress: Progress): Promise<SwarmReport> {
  progress.part(
    "Swarm: three hosts with Docker Swarm and three with Weft, on each of two emulated kernels",
  );
  return { kernels: await Promise.all(RELEASES.map(costsOn)) };
}

async function costsOn(release: Release): Promise<KernelCosts> {
  const { kernel, results } = await runInGuest(release, "bench/swarm/cluster-costs.ts");
  return { release, kernel, clusters: results as readonly ClusterCosts[] };
}
