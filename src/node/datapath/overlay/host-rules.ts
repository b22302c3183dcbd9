/**
 * The host's rules for overlay networks, in a table of their own. Their number does not depend on the networks. Frames
 * of overlay networks skip the host's conntrack, because different networks may use the same addresses.
 */

import { byFamily } from "../../../base/net/ip-address.ts";
import type { Chain, ElementSet, Ruleset } from "../../../kernel/nft/ruleset.ts";
import { baseChain, chain, setOf } from "../../../kernel/nft/ruleset.ts";
import { BRIDGE_PREFIX } from "../../../shared/mesh/overlay-links.ts";
import { FOR_THIS_HOST, onlyAtTunnel } from "../desired/rules/chain-parts.ts";
import { PRIORITY } from "../desired/rules/priorities.ts";
import type { OverlayHost, OverlayOnHost } from "./desired-links.ts";

export const OVERLAY_TABLE = "inet weft_overlay";

/** A pattern for `iifname` and `oifname`. */
const BRIDGES = `"${BRIDGE_PREFIX}*"`;

/** No rules without networks. */
export function hostRules(host: OverlayHost, networks: readonly OverlayOnHost[]): Ruleset {
  if (networks.length === 0) return new Map();
  const members = byFamily([...new Set(host.peers.values())]);
  const sets: [string, ElementSet][] = [
    [
      "vnis",
      setOf(
        "typeof @th,96,24",
        networks.map(({ vni }) => `${vni}`),
      ),
    ],
    ["members", setOf("type ipv4_addr", members.ipv4)],
    ["members6", setOf("type ipv6_addr", members.ipv6)],
  ];
  const { dataPathPort } = host;
  const ofTunnel = `udp dport ${dataPathPort} @th,96,24 @vnis`;
  const prerouting = [`${ofTunnel} jump from_tunnel`, `iifname ${BRIDGES} notrack`];
  const chains: [string, Chain][] = [
    ["from_tunnel", chain(fromTunnel(host))],
    // With br_netfilter, frames between containers of one bridge pass this hook.
    ["raw_prerouting", baseChain("filter", "prerouting", PRIORITY.raw, prerouting)],
    ["raw_output", baseChain("filter", "output", PRIORITY.raw, [`${ofTunnel} notrack`])],
    ["guard_input", baseChain("filter", "input", PRIORITY.filter, [`iifname ${BRIDGES} drop`])],
    ["guard_forward", baseChain("filter", "forward", PRIORITY.filter, guardForward())],
  ];
  return new Map([[OVERLAY_TABLE, { sets: new Map(sets), chains: new Map(chains) }]]);
}

/**
 * Only members may send tunnel packets. Others outside, and containers on this host, could otherwise inject frames into
 * a network. Other programs may use other VNIs. A member's packet needs one lookup. Conntrack ignores it, since the
 * containers track the connections inside.
 */
function fromTunnel({ tunnelAddress, localAddress }: OverlayHost): string[] {
  return [
    ...onlyAtTunnel(localAddress === undefined ? tunnelAddress : undefined),
    "ip saddr @members notrack accept",
    "ip6 saddr @members6 notrack accept",
    `${FOR_THIS_HOST} drop`,
    "ip daddr @members drop",
    "ip6 daddr @members6 drop",
  ];
}

/**
 * Frames of a network stay on its bridges and are not routed. Conntrack ignores these frames. So the packets of established
 * flows need no comparison of link names, which is costly.
 */
function guardForward(): string[] {
  return [
    "ct state established accept",
    `iifname ${BRIDGES} oifname != ${BRIDGES} drop`,
    `iifname != ${BRIDGES} oifname ${BRIDGES} drop`,
  ];
}
