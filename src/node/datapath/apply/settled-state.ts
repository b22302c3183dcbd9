/**
 * Remembers the readings of the last audit that found no difference. While they stay the same, the next audit has nothing to
 * compare. For thousands of services, `compared-states.ts` does that with a digest.
 */
import { isDeepStrictEqual } from "node:util";
import type { Ruleset } from "../../../kernel/nft/ruleset.ts";
import { DumpedRoutes } from "../../../kernel/routes/dumped-routes.ts";
import type { HostListing } from "../../../kernel/routes/host-listing.ts";
import type { KernelState } from "../desired/kernel-state.ts";
import type { MeshView } from "../desired/mesh-view.ts";
import type { HostFacts } from "../host/facts.ts";
import type { ViewOnHost } from "../plan/narrow-views.ts";
import type { KernelReading } from "./read-back.ts";

/** With more services, the tables are read each time, so remembering them would only take memory. */
const SERVICES_MAX = 1_000;

interface Settled {
  readonly view: MeshView;
  readonly facts: HostFacts;
  readonly ruleset: Ruleset;
  readonly network: Omit<KernelState["network"], "routes">;
  readonly routes: HostListing["routes"];
  readonly wanted: KernelState;
}

export class SettledState {
  #last: Settled | undefined;

  /** An audit has found that the kernel has the wanted state. */
  note({ state, listing }: KernelReading, { view, facts }: ViewOnHost, wanted: KernelState): void {
    this.#last = undefined;
    if (view.services.length > SERVICES_MAX) return;
    const { routes: _routes, ...network } = state.network;
    this.#last = {
      view,
      facts,
      ruleset: state.ruleset,
      network,
      routes: listing.routes,
      wanted,
    };
  }

  /** The wanted state, if everything that was read is as it was when the kernel had it. */
  wantedBy(
    { state, listing }: KernelReading,
    { view, facts }: ViewOnHost,
  ): KernelState | undefined {
    const last = this.#last;
    if (last?.view !== view || !areSameTables(last.ruleset, state.ruleset)) return undefined;
    const { routes: _routes, ...network } = state.network;
    const isSame =
      areSameRoutes(last.routes, listing.routes) &&
      isDeepStrictEqual(last.network, network) &&
      isDeepStrictEqual(last.facts, facts);
    return isSame ? last.wanted : undefined;
  }
}

/** While nftables does not change, the tables are not read again. */
function areSameTables(a: Ruleset, b: Ruleset): boolean {
  return a.size === b.size && [...a].every(([name, table]) => b.get(name) === table);
}

function areSameRoutes(a: HostListing["routes"], b: HostListing["routes"]): boolean {
  return a.length === b.length && a.every((routes, at) => isSameList(routes, b[at] ?? []));
}

function isSameList(a: HostListing["routes"][number], b: HostListing["routes"][number]): boolean {
  if (!(a instanceof DumpedRoutes) || !(b instanceof DumpedRoutes)) return isDeepStrictEqual(a, b);
  const [before, after] = [a.parts, b.parts];
  return (
    before.length === after.length && before.every((part, at) => after[at]?.equals(part) === true)
  );
}
