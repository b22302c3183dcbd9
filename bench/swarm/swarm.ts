/**
 * The part "swarm": what a request to a published port costs with Weft and with Docker Swarm's own mesh, on the
 * kernels of Debian 12 and 13. They run in an emulator that counts instructions, so the figures do not depend on this
 * machine's load, and small changes show. The part "encryption" counts in the same way.
 */
import { spawn } from "node:child_process";
import { text } from "node:stream/consumers";
import { SystemError } from "../../src/base/errors.ts";
import type { Progress } from "../progress.ts";
import { type ClusterCosts, costsIn, type EncryptionCosts } from "./costs.ts";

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

export interface EncryptionReport extends EncryptionCosts {
  readonly kernel: string;
}

const EMULATOR = new URL("../../test/kernel/run.sh", import.meta.url).pathname;

export async function benchSwarm(progress: Progress): Promise<SwarmReport> {
  progress.part(
    "Swarm: three hosts with Docker Swarm and three with Weft, on each of two emulated kernels",
  );
  return { kernels: await Promise.all(RELEASES.map(costsOn)) };
}

export async function benchEncryption(progress: Progress): Promise<EncryptionReport> {
  progress.part("Encryption: two hosts without and with it, on an emulated kernel");
  const { kernel, costs } = await runInGuest("trixie", "bench/swarm/encryption-costs.ts");
  return { kernel, ...(costs[0] as EncryptionCosts) };
}

async function costsOn(release: Release): Promise<KernelCosts> {
  const { kernel, costs } = await runInGuest(release, "bench/swarm/cluster-costs.ts");
  return { release, kernel, clusters: costs as readonly ClusterCosts[] };
}

async function runInGuest(
  release: Release,
  program: string,
): Promise<{ readonly kernel: string; readonly costs: readonly unknown[] }> {
  const emulator = spawn(EMULATOR, [program], {
    env: { ...process.env, KERNELS: release, COUNTING: "1" },
    stdio: ["ignore", "pipe", "inherit"],
  });
  const ended = new Promise<number | null>((resolve, reject) => {
    emulator.once("error", reject).once("close", resolve);
  });
  const [output, status] = await Promise.all([text(emulator.stdout), ended]);
  if (status !== 0) throw new SystemError(`the guest with ${release}'s kernel failed:\n${output}`);
  const kernel = /The kernel is up: Linux ([^\s,]+)/.exec(output)?.[1] ?? "";
  return { kernel, costs: costsIn(output) };
}
