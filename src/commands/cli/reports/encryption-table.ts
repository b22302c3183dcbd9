/** Formats the daemon's answer for `weft encryption`. Pure. */
import type { EncryptionAnswer } from "../../../daemon/api/weft/mesh/encryption.ts";
import type { EncryptionSettingAnswer } from "../../../daemon/api/weft/mesh/encryption-setting.ts";
import { stepLines, unencryptedLine } from "../../setup/encryption-lines.ts";
import { align } from "./mesh-table.ts";

export function describeEncryption(answer: EncryptionAnswer, nowMs: number): readonly string[] {
  const { Setting, Generation } = answer;
  // The first keys follow a moment after the first encrypted network.
  const hasNoKeysYet = Generation === 0 && (Setting?.Encrypted.length ?? 0) > 0;
  const tunnels = hasNoKeysYet ? ["the nodes make their keys"] : describeTunnels(answer, nowMs);
  return Setting === undefined ? tunnels : [...tunnels, "", ...describeSetting(Setting)];
}

function describeSetting(setting: EncryptionSettingAnswer): readonly string[] {
  const { IsOn, Encrypted } = setting;
  return [
    `Encryption of new networks: ${IsOn ? "on" : "off"}`,
    `Encrypted networks:         ${Encrypted.join(", ") || "none"}`,
    unencryptedLine(setting),
    ...stepLines(setting),
  ];
}

/** One line for each other node. */
function describeTunnels(
  { Generation, Problem, Peers }: EncryptionAnswer,
  nowMs: number,
): readonly string[] {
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
