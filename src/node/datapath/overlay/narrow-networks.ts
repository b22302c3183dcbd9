/**
 * Removes networks that are equal in both lists, so that the cost of a change depends on changed networks only.
 * Unchanged networks are the same objects. Pure.
 */
import type { OverlayHost, OverlayOnHost } from "./desired-links.ts";

/** The networks of one node. */
export interface Networks {
  readonly host: OverlayHost;
  /** In the order of their VNIs. */
  readonly local: readonly OverlayOnHost[];
}

export interface NarrowedNetworks {
  readonly before: Networks;
  readonly after: Networks;
  /** One unchanged network, if any. The host's rules exist as long as there is a network, so the plan must see one. */
  readonly unchanged: readonly OverlayOnHost[];
}

/** Returns all networks if the node's own properties have changed. */
export function narrow(before: Networks, after: Networks): NarrowedNetworks {
  if (before.host !== after.host) return { before, after, unchanged: [] };
  const [left, come, unchanged]: [OverlayOnHost[], OverlayOnHost[], OverlayOnHost[]] = [[], [], []];
  for (let i = 0, j = 0; i < before.local.length || j < after.local.length;) {
    const [was, is] = [before.local[i], after.local[j]];
    if (was !== undefined && was === is && unchanged.length === 0) unchanged.push(was);
    if (was !== undefined && (is === undefined || was.vni <= is.vni)) {
      if (was !== is) left.push(was);
      i += 1;
    }
    if (is !== undefined && (was === undefined || is.vni <= was.vni)) {
      if (was !== is) come.push(is);
      j += 1;
    }
  }
  const { host } = after;
  return { before: { host, local: left }, after: { host, local: come }, unchanged };
}
