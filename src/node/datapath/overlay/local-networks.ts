/**
 * The networks with a container on this node. Unchanged networks stay the same objects from one view to the next, so
 * that a change costs only the changed network. Pure except for the check of links.
 */

import { isDeepStrictEqual } from "node:util";
import { sameValue } from "../../../shared/cluster/same-value.ts";
import type { OverlayNetwork } from "../../../shared/mesh/mesh.ts";
import type { MeshView, OverlayLink } from "../desired/mesh-view.ts";
import type { OverlayOnHost } from "./desired-links.ts";

/** The view's data about one network, and the resulting object. */
interface Known {
  readonly links: readonly OverlayLink[];
  readonly made: OverlayOnHost;
}

const NO_LINKS: readonly OverlayLink[] = [];

export class LocalNetworks {
  #known: ReadonlyMap<number, Known> = new Map();

  /** `areKnown`: known links are not checked again, but new and missing ones are. */
  update(
    { networks, overlayLinks }: Pick<MeshView, "networks" | "overlayLinks">,
    isThere: (link: string) => boolean,
    areKnown: boolean,
  ): readonly OverlayOnHost[] {
    const before = this.#known;
    const known = new Map<number, Known>();
    const linksOf = Map.groupBy(overlayLinks, ({ vni }) => vni);
    const add = (vni: number, network: OverlayNetwork | undefined) => {
      const present = { vni, network, links: linksOf.get(vni) ?? NO_LINKS };
      const was = before.get(vni);
      const isSame = areKnown && was !== undefined && isAsKnown(was, present);
      known.set(vni, isSame ? was : withExistingLinks(was, present, isThere));
    };
    for (const network of networks) add(network.vni, network);
    // A network that is removed while its tasks drain keeps its last data, so that they still reach each other.
    for (const vni of linksOf.keys()) {
      if (!known.has(vni)) add(vni, before.get(vni)?.made.network);
    }
    this.#known = known;
    const made = Array.from(known.values(), (one) => one.made);
    return made.sort((a, b) => a.vni - b.vni);
  }
}

function isAsKnown({ links, made }: Known, present: OverlayOnHost): boolean {
  const wasWhole = links.length === made.links.length;
  return wasWhole && made.network === present.network && sameValue(links, present.links);
}

function withExistingLinks(
  before: Known | undefined,
  present: OverlayOnHost,
  isThere: (link: string) => boolean,
): Known {
  const { links } = present;
  const made = { ...present, links: links.filter(({ link }) => isThere(link)) };
  const isSame = before !== undefined && isDeepStrictEqual(before.made, made);
  return { links, made: isSame ? before.made : made };
}
