/**
 * The rules by which WireGuard shares the port of the unencrypted tunnels, so that users open one port. The first byte of
 * a WireGuard message is 1 to 4, that of a VXLAN packet has the bit 0x08 (RFC 7348 §5). The kernel's VXLAN has the port.
 * So WireGuard listens on another one, and its messages are rewritten after the host's firewall has accepted them.
 */

import { baseChain, chain, type Ruleset } from "../../../kernel/nft/ruleset.ts";
import { PRIORITY } from "../desired/rules/priorities.ts";

export const SHARED_PORT_TABLE = "inet weft_encrypted";

/** After the host's own rules for received packets. */
const AFTER_FIREWALL = 300;

/** `listening`: the ports of the present devices. The port is even for an even generation, and odd for an odd one. */
export function sharedPortRules(port: number, listening: readonly number[]): Ruleset {
  if (listening.length === 0) return new Map();
  const messages = [1, 2, 3, 4].map((type) => `0x0${type}000000`).join(", ");
  const isWireGuard = `udp dport ${port} @th,64,32 { ${messages} }`;
  const chains = new Map([
    ["to_device", chain(listening.map((own) => toDevice(port, own)))],
    ["raw_prerouting", baseChain("filter", "prerouting", PRIORITY.raw, [`${isWireGuard} notrack`])],
    ["raw_output", baseChain("filter", "output", PRIORITY.raw, [`${isWireGuard} notrack`])],
    ["received", baseChain("filter", "input", AFTER_FIREWALL, [`${isWireGuard} goto to_device`])],
  ]);
  return new Map([[SHARED_PORT_TABLE, { chains, sets: new Map() }]]);
}

/**
 * Passes a message to the device of the sender's generation. The sender's port shows whether that is even or odd. The
 * source port is rewritten too, because WireGuard answers to the port from which a message came.
 */
function toDevice(port: number, own: number): string {
  return `@th,0,16 & 1 == ${own % 2} udp sport set ${port} udp dport set ${own} accept`;
}
