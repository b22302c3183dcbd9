/** Formats the daemon's answer for `weft encryption`. Pure. */
import type { EncryptionAnswer } from "../../../daemon/api/weft/mesh/encryption.ts";
import { align } from "./mesh-table.ts";

/** One line for each other node. */
export function describeEncryption(
  { Generation, Problem, Peers }: EncryptionAnswer,
  nowMs: number,
): string[] {
  if (Generation === 0) return ["the cluster has no encrypted network"];
  if (Problem !== "") return [`this node ${Problem}: it takes part in no encrypted network`];
  const head = ["NODE", "HOSTNAME", "ADDRESS", "STATE", "KEYS", "HANDSHAKE"];
  const rows = Peers.map(({ ID, Hostname, Addr, State, Generation: keys, HandshakeAt }) => [
    ...[ID, Hostname, Addr, State],
    keys === undefined ? "-" : `${keys}`,
    HandshakeAt === undefined
      ? "-"
      : `${Math.max(0, Math.round((nowMs - Date.parse(HandshakeAt)) / 1_000))} s ago`,
  ]);
  return align([head, ...rows]);
}
