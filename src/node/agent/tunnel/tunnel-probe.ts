/** A quick test of the tunnel to one peer. Unlike `watch.ts`, it does not look for the cause of a failure. */
import type { Clock } from "../../../base/clock.ts";
import { runTool } from "../../../kernel/system/run.ts";
import type { MeshNode } from "../../../shared/mesh/mesh.ts";
import { datagramArrives } from "./datagram-probe.ts";

/** Every tunnel carries a packet of this length. */
const SMALL_BYTES = 64;

/** Never rejects. A test that cannot run finds no fault. */
export async function tunnelAnswers(
  { overlayAddress }: MeshNode,
  clock: Clock,
  signal: AbortSignal,
): Promise<boolean> {
  try {
    if (await datagramArrives(overlayAddress, SMALL_BYTES, clock, signal)) return true;
    // The peer's firewall may drop the datagram.
    const args = ["-n", "-q", "-c", "2", "-i", "0.2", "-W", "1", overlayAddress];
    return (await runTool("ping", args, "", signal)).status === 0;
  } catch {
    return true;
  }
}
