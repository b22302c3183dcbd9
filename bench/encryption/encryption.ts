/** The part "encryption": what a request between two hosts costs with Weft, with Docker Swarm and with plain WireGuard. */
import { runInGuest } from "../emulator/guest-program.ts";
import type { Progress } from "../progress.ts";
import type { SystemCosts } from "./system-costs.ts";

export interface EncryptionReport {
  readonly kernel: string;
  readonly systems: readonly SystemCosts[];
}

export async function benchEncryption(progress: Progress): Promise<EncryptionReport> {
  progress.part("Encryption: two hosts of each system, on an emulated kernel");
  const { kernel, results } = await runInGuest("trixie", "bench/encryption/encrypted-costs.ts");
  return { kernel, systems: results as readonly SystemCosts[] };
}
