/**
 * The nftables rules of this node. Each file of chains covers one part of a packet's way, which README.md describes. The
 * sets are in desired-sets.ts, and the targets of published ports in served-ports.ts.
 */

import type { Ruleset, Table } from "../../../../kernel/nft/ruleset.ts";
import { TABLE } from "../../../../shared/mesh/kernel-names.ts";
import type { MeshView } from "../mesh-view.ts";
import type { Ways } from "../reachable-endpoints.ts";
import type { RulesetInit } from "./chain-parts.ts";
import { desiredSets } from "./desired-sets.ts";
import { guardChains } from "./guard-chains.ts";
import { inputChains } from "./input-chains.ts";
import { markChains } from "./mark-chains.ts";
import { natChains } from "./nat-chains.ts";
import { rawChains } from "./raw-chains.ts";
import { servedPorts } from "./served-ports.ts";
import { refusalChains } from "./task-refusals.ts";

/** Equal views give equal rulesets in the same order. */
export function desiredRuleset(view: MeshView, ways: Ways, init: RulesetInit): Ruleset {
  const ports = servedPorts(view, ways);
  const main: Table = {
    sets: new Map([...desiredSets(view), ...ports.sets]),
    chains: new Map([
      ...rawChains(view),
      ...refusalChains(),
      ...markChains(view, init),
      ...natChains(view),
      ...inputChains(view, init),
      ...guardChains(view, init),
      ...ports.chains,
    ]),
  };
  return new Map([[TABLE, main]]);
}
