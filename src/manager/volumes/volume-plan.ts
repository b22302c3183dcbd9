/** Decides which nodes a volume has to be available to, and the next call to its plugin. Pure. */
import type { NodeID, VolumeID } from "../../base/ids.ts";
import type { PublishStatus, Volume } from "../../shared/cluster/objects.ts";
import { hasEnded } from "../../shared/cluster/tasks/task-lifecycle.ts";
import type { Snapshot } from "../store/store.ts";

/** A node's part in one volume. */
export interface NodeUse {
  /** A task of the node uses the volume. */
  readonly isNeeded: boolean;
  /** The node has mounted the volume, or may have. */
  readonly isMounted: boolean;
  /** The node was removed, or has been down for long. It cannot unmount anything. */
  readonly isLost: boolean;
}

export type NodeUses = ReadonlyMap<NodeID, NodeUse>;

const GONE: NodeUse = { isNeeded: false, isMounted: false, isLost: true };

/** The nodes whose tasks use a volume, for each volume. */
export function neededNodes(snapshot: Snapshot): ReadonlyMap<VolumeID, ReadonlySet<NodeID>> {
  const needed = new Map<VolumeID, Set<NodeID>>();
  for (const task of snapshot.list("task")) {
    const { volumes = [], nodeID } = task;
    if (volumes.length === 0 || nodeID === undefined || hasEnded(task)) continue;
    for (const { id } of volumes) needed.set(id, (needed.get(id) ?? new Set()).add(nodeID));
  }
  return needed;
}

/** The nodes that use a volume or have it. */
export function usesOf(
  snapshot: Snapshot,
  { id, publishStatus = [] }: Volume,
  needed: ReadonlySet<NodeID>,
  isLost: (nodeID: NodeID) => boolean,
): NodeUses {
  const known = new Set([...needed, ...publishStatus.map(({ nodeID }) => nodeID)]);
  return new Map(
    [...known].map((nodeID): [NodeID, NodeUse] => {
      const node = snapshot.get("node", nodeID);
      if (node === undefined) return [nodeID, GONE];
      const isMounted = node.description?.volumes?.includes(id) === true;
      return [nodeID, { isNeeded: needed.has(nodeID), isMounted, isLost: isLost(nodeID) }];
    }),
  );
}

/** The publish status as it should be now. Calls to the plugin, and the nodes, move it on. */
export function plannedStatus(volume: Volume, uses: NodeUses): readonly PublishStatus[] {
  const { publishStatus = [], spec } = volume;
  const isOnOneNode = spec.accessMode.scope === "single";
  const live = [...uses].filter(([, { isNeeded, isLost }]) => isNeeded && !isLost);
  const kept = publishStatus.map((status): PublishStatus => {
    const use = uses.get(status.nodeID) ?? GONE;
    // A lost node keeps the volume until another one needs it, because the node may return with its tasks.
    const isTakenOver = use.isLost && isOnOneNode && live.length > 0;
    return { ...status, state: nextState(status, use, use.isNeeded && !isTakenOver) };
  });
  const isTaken = isOnOneNode && kept.length > 0;
  const added = live
    .filter(([nodeID]) => !isTaken && kept.every((status) => status.nodeID !== nodeID))
    .map(([nodeID]): PublishStatus => ({ nodeID, state: "pending-publish" }));
  return [...kept, ...(isOnOneNode ? added.slice(0, 1) : added)];
}

function nextState(
  { state }: PublishStatus,
  { isMounted, isLost }: NodeUse,
  isNeeded: boolean,
): PublishStatus["state"] {
  // The plugin may have begun already.
  if (state === "pending-controller-unpublish") return state;
  if (isNeeded) return state === "pending-node-unpublish" ? "published" : state;
  return isMounted && !isLost ? "pending-node-unpublish" : "pending-controller-unpublish";
}

export type VolumeStep =
  | { readonly kind: "create" }
  | { readonly kind: "delete" }
  | { readonly kind: "publish" | "unpublish"; readonly nodeID: NodeID };

/** The next call to the volume's plugin. Undefined if there is nothing to do. */
export function nextVolumeStep(volume: Volume): VolumeStep | undefined {
  const { info, publishStatus = [], pendingDelete } = volume;
  // A volume that was never created may exist all the same, after an answer that was lost.
  if (info === undefined) return { kind: "create" };
  const leaving = publishStatus.find(({ state }) => state === "pending-controller-unpublish");
  if (leaving !== undefined) return { kind: "unpublish", nodeID: leaving.nodeID };
  const coming = publishStatus.find(({ state }) => state === "pending-publish");
  if (coming !== undefined) return { kind: "publish", nodeID: coming.nodeID };
  return pendingDelete === true && publishStatus.length === 0 ? { kind: "delete" } : undefined;
}
