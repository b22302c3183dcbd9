/**
 * The rules by which WireGuard shares the port of the unencrypted tunnels, so that users open one port. The first byte of
 * a WireGuard message is 1 to 4, that of a VXLAN packet has the bit 0x08 (RFC 7348 §5). The kernel's VXLAN has the port.
 * So WireGuard listens on another one, and its messages are rewritten after the host's firewall has accepted them.
 */

import { spell } from "../../../kernel/nft/decode.ts";
import { decodeListing } from "../../../kernel/nft/listing.ts";
import type { Nft } from "../../../kernel/nft/nft.ts";
import { baseChain, chain, type Ruleset, setOf } from "../../../kernel/nft/ruleset.ts";
import { PRIORITY } from "../desired/rules/priorities.ts";

export const SHARED_PORT_TABLE = "inet weft_encrypted";

/** The lowest port of a device. It is above the ports that the kernel gives to other programs. */
export const PORT_MIN = 61_000;

/** A sender is noted for longer than the pause between two handshakes. A full set notes no further ones. */
const NOTE_BOUNDS = "flags dynamic,timeout; timeout 3m; size 4096";

/** Notes the senders whose source port a router has changed. `toDevice` needs that port, so the doctor names them. */
const NOTE_RULES = [
  `udp sport < ${PORT_MIN} update @changed_port { ip saddr }`,
  `udp sport < ${PORT_MIN} update @changed_port6 { ip6 saddr }`,
];

/** After the host's own rules for received packets. */
const AFTER_FIREWALL = 300;

/** `listening`: the ports of the present devices. The port is even for an even generation, and odd for an odd one. */
export function sharedPortRules(port: number, listening: readonly number[]): Ruleset {
  if (listening.length === 0) return new Map();
  const messages = [1, 2, 3, 4].map((type) => `0x0${type}000000`).join(", ");
  const isWireGuard = `udp dport ${port} @th,64,32 { ${messages} }`;
  const chains = new Map([
    ["to_device", chain([...NOTE_RULES, ...listening.map((own) => toDevice(port, own))])],
    ["raw_prerouting", baseChain("filter", "prerouting", PRIORITY.raw, [`${isWireGuard} notrack`])],
    ["raw_output", baseChain("filter", "output", PRIORITY.raw, [`${isWireGuard} notrack`])],
    ["received", baseChain("filter", "input", AFTER_FIREWALL, [`${isWireGuard} goto to_device`])],
  ]);
  const sets = new Map([
    ["changed_port", setOf(`type ipv4_addr; ${NOTE_BOUNDS}`, [])],
    ["changed_port6", setOf(`type ipv6_addr; ${NOTE_BOUNDS}`, [])],
  ]);
  return new Map([[SHARED_PORT_TABLE, { chains, sets }]]);
}

/** The addresses whose recent messages came from a port that no device has. */
export async function sendersWithChangedPort(nft: Nft): Promise<readonly string[]> {
  const listing = (await nft.list(`table ${SHARED_PORT_TABLE}`)) ?? [];
  return decodeListing(listing).flatMap(({ set }) => set?.elem.map(spell) ?? []);
}

/**
 * Passes a message to the device of the sender's generation. The sender's port shows whether that is even or odd. The
 * source port is rewritten too, because WireGuard answers to the port from which a message came.
 */
function toDevice(port: number, own: number): string {
  return `@th,0,16 & 1 == ${own % 2} udp sport set ${port} udp dport set ${own} accept`;
}
