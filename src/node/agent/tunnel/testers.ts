/** Chooses the nodes that test the tunnel to a suspected peer at once. Pure. */
import type { MeshNode } from "../../../shared/mesh/mesh.ts";

/** Enough to tell whose link is faulty. If all nodes took part, each suspicion would flood a slow node with pings. */
const TESTERS = 4;

/** The nodes that follow the peer in a ring, so that all nodes with the same mesh agree. */
export function testersOf(peer: MeshNode, nodes: readonly MeshNode[]): readonly MeshNode[] {
  const ring = nodes.filter(({ down }) => down !== true).toSorted((a, b) => a.index - b.index);
  const after = ring.filter(({ index }) => index > peer.index);
  const before = ring.filter(({ index }) => index < peer.index);
  return [...after, ...before].slice(0, TESTERS);
}
