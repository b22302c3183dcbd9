/**
 * Chains that drop packets with a forged source. Docker gives every container the capability NET_RAW, and most hosts
 * filter reverse paths loosely or not at all.
 */

import { baseChain, chain } from "../../../../kernel/nft/ruleset.ts";
import { LINK, TASK_LINKS } from "../../../../shared/mesh/kernel-names.ts";
import type { Topology } from "../mesh-view.ts";
import { fromTasks, limited, type NamedChain, type RulesetInit, toTasks } from "./chain-parts.ts";
import { engineBridges } from "./engine-bridges.ts";
import { PRIORITY } from "./priorities.ts";

/** The route back to the source is not the link by which the packet came. */
const DROP_FORGED = "fib saddr . iif oif missing drop";

/**
 * New flows are checked after DNAT, so the kernel looks up the route that their answers take. Before it, a routing rule for
 * the host's own address could select another one.
 */
export function forgedSourceChains(view: Topology, init: RulesetInit): readonly NamedChain[] {
  const bridges = engineBridges(init.innerBridges);
  const newFlows = [`ct state new iifname != "${LINK}" goto check_source`];
  return [
    ["guard_prerouting", baseChain("filter", "prerouting", PRIORITY.filter, newFlows)],
    [
      "check_source",
      chain([
        // The answers to such a flow would reach the task with that address, at any of its ports.
        ...fromTasks(view).map((source) => `${source} ${DROP_FORGED}`),
        `iifname "${TASK_LINKS}" ${DROP_FORGED}`,
        ...bridges.map((bridge) => `iifname "${bridge}" goto from_container`),
      ]),
    ],
    ["from_container", chain(fromContainer(view))],
    // Members trust tunnel packets by their source. These packets skip conntrack, so the raw chain jumps here.
    [
      "claims_member",
      chain([TASK_LINKS, ...bridges].map((link) => `iifname "${link}" ${DROP_FORGED}`)),
    ],
  ];
}

/** Only flows to the mesh, and to the restricted ports of other nodes. The Engine decides about all others. */
function fromContainer(view: Topology): string[] {
  return [...toTasks(view).map((to) => `${to} ct status dnat`), limited("restricted")].map(
    (flows) => `${flows} ${DROP_FORGED}`,
  );
}
