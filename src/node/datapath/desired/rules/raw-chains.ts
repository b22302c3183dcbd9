/** Chains that run before conntrack. */

import { baseChain, chain, type ElementSet, mapOf } from "../../../../kernel/nft/ruleset.ts";
import { LINK, TASK_LINKS } from "../../../../shared/mesh/kernel-names.ts";
import { macOf } from "../../../../shared/mesh/overlay-links.ts";
import type { Topology } from "../mesh-view.ts";
import { PORT_UNREACHABLE } from "./balance.ts";
import {
  FOR_THIS_HOST,
  type NamedChain,
  ofAnyTunnel,
  ofTunnel,
  onlyAtTunnel,
  type RulesetInit,
  withoutVNI,
} from "./chain-parts.ts";
import { PRIORITY } from "./priorities.ts";

export function rawChains(view: Topology, init: RulesetInit): readonly NamedChain[] {
  return [
    ["raw_prerouting", baseChain("filter", "prerouting", PRIORITY.raw, rawPrerouting())],
    ["raw_output", baseChain("filter", "output", PRIORITY.raw, [`${ofTunnel(view)} notrack`])],
    ["not_tcp", chain(notTCP(view))],
    ["from_member", chain(fromMember(init))],
    ...zoneChains(view),
  ];
}

/**
 * Connections from one client port through two nodes to one task have equal addresses and ports here. The zone tells
 * them apart. Each node has a chain, because versions of nftables differ in the byte order of a zone in a map.
 */
function zoneChains({ peers }: Topology): NamedChain[] {
  return peers.map(({ index }) => [zoneChainOf(index), chain([`ct original zone set ${index}`])]);
}

/** The map from a node's MAC address to its chain. */
export function zoneMap({ peers }: Topology): [name: string, map: ElementSet] {
  const verdicts = peers.map(
    ({ overlayAddress, index }) => [macOf(overlayAddress), `goto ${zoneChainOf(index)}`] as const,
  );
  return ["senders", mapOf("type ether_addr : verdict", verdicts)];
}

function zoneChainOf(nodeIndex: number): string {
  return `zone_${nodeIndex}`;
}

/**
 * Runs before conntrack. It drops forbidden packets, exempts some from conntrack, and sets the zone that identifies the
 * sending node. Protocol and flags come first in a rule, because comparing link names costs more.
 */
function rawPrerouting(): string[] {
  return ["meta l4proto != tcp jump not_tcp", `iifname "${LINK}" ether saddr vmap @senders`];
}

function notTCP(view: Topology): string[] {
  return [
    `${withoutVNI(view)} return`,
    `${ofAnyTunnel(view)} jump claims_member`,
    `${ofTunnel(view)} jump from_member`,
    ...PORT_UNREACHABLE.map((message) => `${message} iifname "${TASK_LINKS}" drop`),
    // The route of a removed task leads to lo, where a process of the host could have the target port.
    `meta l4proto udp iif "lo" ip daddr ${view.subnet} ip daddr != ${view.self.overlayAddress} drop`,
  ];
}

/**
 * Only members may send tunnel packets, because their content is trusted. Conntrack ignores them, since the inner
 * packets have flows of their own. The address lookup is the most expensive rule. It comes last, so members' packets
 * never reach it.
 */
function fromMember({ tunnelAddress }: RulesetInit): string[] {
  return [
    ...onlyAtTunnel(tunnelAddress),
    "ip saddr @peers notrack accept",
    "ip6 saddr @peers6 notrack accept",
    `${FOR_THIS_HOST} drop`,
  ];
}
