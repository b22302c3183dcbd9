/**
 * Chains that send replies back through the node that has forwarded the request, by a mark. Only routing needs the mark, so it
 * is set after the last chain before routing, and removed before the first chain after it. Otherwise Tailscale would
 * masquerade the clients of node 4, Calico would accept those of odd nodes, and wg-quick would erase the mark of datagrams.
 */

import { RETIRED_ZONES } from "../../../../kernel/conntrack/conntrack.ts";
import type { Family } from "../../../../kernel/nft/family.ts";
import type { Chain } from "../../../../kernel/nft/ruleset.ts";
import { baseChain, chain } from "../../../../kernel/nft/ruleset.ts";
import { LINK, TASK_LINKS } from "../../../../shared/mesh/kernel-names.ts";
import { NODE_INDEX_BITS } from "../../../../shared/mesh/mesh.ts";
import type { Topology } from "../mesh-view.ts";
import { besidePublished, type NamedChain, type RulesetInit } from "./chain-parts.ts";
import type { MarkLayout } from "./mark.ts";
import { hex } from "./mark.ts";
import { PRIORITY } from "./priorities.ts";

export function markChains(view: Topology, init: RulesetInit): readonly NamedChain[] {
  const { mark, filtersPaths, filtersPaths6 } = init;
  const afterRouting = (hook: "forward" | "input"): NamedChain => [
    `unmark_${hook}`,
    baseChain("filter", hook, PRIORITY.first, [`${isMarked(mark)} goto unmark`]),
  ];
  return [
    [
      "mark_prerouting",
      baseChain("filter", "prerouting", PRIORITY.last, beforeRouting(view, init)),
    ],
    ["mark_reply", chain(markReply(mark))],
    afterRouting("forward"),
    // Only requests have the mark here, because no reply is for this host.
    ...(filtersPaths || filtersPaths6 ? [afterRouting("input")] : []),
    ["unmark", chain(unmark(mark))],
    ...markForFirewalld(view, init),
    ...markInput(view, init),
  ];
}

/** A task's reply has to return through the node that forwarded the request, because that node undoes its DNAT. */
function beforeRouting({ subnet }: Topology, init: RulesetInit): string[] {
  return [
    `ct direction reply ct original zone != 0 iifname "${TASK_LINKS}" jump mark_reply`,
    ...(init.filtersPaths ? [markForReversePath("ip", subnet)] : []),
  ];
}

/**
 * firewalld's IPv6_rpfilter needs the mark in its own rule. That rule is in iptables' mangle table, or in firewalld's table
 * before or after routing. The mark is set before each of them, because wg-quick and `unmark` remove it in between.
 */
function markForFirewalld({ subnet6 }: Topology, init: RulesetInit): NamedChain[] {
  if (!init.filtersPaths6 || subnet6 === undefined) return [];
  const marks = [markForReversePath("ip6", subnet6)];
  const unmarks = [`${isMarked(init.mark)} goto unmark`];
  const { mangle, firewalld } = PRIORITY;
  return [
    ["firewalld_mangle", baseChain("filter", "prerouting", mangle - 1, marks)],
    ["firewalld_prerouting", baseChain("filter", "prerouting", firewalld - 1, marks)],
    ["firewalld_forward", baseChain("filter", "forward", firewalld - 1, marks)],
    ["firewalld_unmark", baseChain("filter", "forward", firewalld + 1, unmarks)],
  ];
}

/**
 * The host may have no route to a client whose packets arrive by the tunnel. With the mark of its reply, the
 * reverse-path filter finds the route through the tunnel. The packet's own route does not change.
 */
function markForReversePath(family: Family, subnet: string): string {
  const isOfFamily = `meta nfproto ${family === "ip" ? "ipv4" : "ipv6"}`;
  const isClients = `iifname "${LINK}" ct direction original ${family} saddr != ${subnet}`;
  return `${isOfFamily} ${isClients} jump mark_reply`;
}

/** Marks clients that the keeper relays, so that the host's firewall can accept them (../firewalls). */
function markInput(view: Topology, { mark, dropsInput6 }: RulesetInit): [string, Chain][] {
  if (!dropsInput6) return [];
  const port = "meta l4proto . th dport";
  const relayed = `meta nfproto ipv6 ct state new ${port} @reserved_ports ${port} @answered`;
  const rules = [
    ...besidePublished(view),
    `${relayed} meta mark set meta mark | ${hex(mark.flag)}`,
  ];
  return [["mark_input", baseChain("filter", "input", PRIORITY.mangle, rules)]];
}

/** Most clusters have no node whose index needs more bits. */
const FEW_NODES_BITS = 4;

/** Copies the zone, which is the index of a node, to the mark. Bit by bit, because nft cannot combine two values. */
function markReply(mark: MarkLayout): string[] {
  const bits = Array.from({ length: NODE_INDEX_BITS }, (_, bit) => {
    const inZone = 1 << bit;
    const inMark = hex((1 << (bit + mark.shift)) >>> 0);
    return `ct original zone & ${inZone} == ${inZone} meta mark set meta mark | ${inMark}`;
  });
  return [
    // This node is the entry node of a retired UDP flow.
    `ct original zone & ${RETIRED_ZONES} == ${RETIRED_ZONES} return`,
    `meta mark set meta mark & ${hex(mark.others)} | ${hex(mark.flag)}`,
    ...bits.slice(0, FEW_NODES_BITS),
    `ct original zone & ${2 ** NODE_INDEX_BITS - 2 ** FEW_NODES_BITS} == 0 return`,
    ...bits.slice(FEW_NODES_BITS),
  ];
}

function isMarked({ flag }: MarkLayout): string {
  return `meta mark & ${hex(flag)} == ${hex(flag)}`;
}

/** On packets from other links than the mesh's, the same bits are another program's. */
function unmark({ others }: MarkLayout): string[] {
  const remove = `meta mark set meta mark & ${hex(others)}`;
  return [
    `iifname "${LINK}" ${remove} accept`,
    `iifname "${TASK_LINKS}" oifname "${LINK}" ${remove} accept`,
    // The node of this reply has left the cluster. The reply must not leave by an uplink with the task's address.
    `iifname "${TASK_LINKS}" ct direction reply ct original zone != 0 drop`,
  ];
}
