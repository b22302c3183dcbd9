/**
 * The nftables rules of this node. Each file of chains covers one part of a packet's path, which ../../REFERENCE.md describes. The
 * sets are in desired-sets.ts, and the targets of published ports in served-ports.ts.
 */

import type { Ruleset, Table } from "../../../../kernel/nft/ruleset.ts";
import { TABLE } from "../../../../shared/mesh/kernel-names.ts";
import type { MeshView, Topology } from "../mesh-view.ts";
import type { NextHops } from "../reachable-endpoints.ts";
import type { RulesetInit } from "./chain-parts.ts";
import { fixedSets, serviceSets } from "./desired-sets.ts";
import { forgedSourceChains } from "./forged-sources.ts";
import { guardChains } from "./guard-chains.ts";
import { inputChains } from "./input-chains.ts";
import { markChains } from "./mark-chains.ts";
import { natChains } from "./nat-chains.ts";
import { proxySourceChain } from "./proxy-source.ts";
import { rawChains } from "./raw-chains.ts";
import { FIXED_PORT_CHAINS, servedPorts } from "./served-ports.ts";
import { sharedChains } from "./shared-chains.ts";
import { taskAccessChains } from "./task-access.ts";
import { refusalChains } from "./task-refusals.ts";

/** The rules that no service changes. */
export function fixedRules(view: Topology, init: RulesetInit): Table {
  return {
    sets: new Map(fixedSets(view)),
    chains: new Map([
      ...rawChains(view, init),
      ...refusalChains(),
      ...markChains(view, init),
      ...natChains(view),
      proxySourceChain(view, init),
      ...inputChains(view, init),
      ...guardChains(view, init),
      ...taskAccessChains(init),
      ...forgedSourceChains(view, init),
      ...FIXED_PORT_CHAINS,
      ...(view.sharesPorts === true ? sharedChains() : []),
    ]),
  };
}

/** The sets that follow services, and the chains that only some services need. */
export function serviceRules(view: MeshView, hops: NextHops): Table {
  const { sets, chains } = servedPorts(view, hops);
  return { sets: new Map([...serviceSets(view), ...sets]), chains };
}

/** The main table with these parts. */
export function mainTable(...parts: readonly Table[]): Ruleset {
  const sets = new Map(parts.flatMap((part) => [...part.sets]));
  const chains = new Map(parts.flatMap((part) => [...part.chains]));
  return new Map([[TABLE, { sets, chains }]]);
}
