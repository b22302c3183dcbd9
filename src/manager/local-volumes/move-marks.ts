/** The moves of local volumes, and the copies that they keep tasks from. */

import type {
  MoveRoute,
  Node,
  Task,
  UnusableCopy,
  VolumeMove,
  VolumePlace,
} from "../../shared/cluster/objects.ts";
import { mountedVolumesOf } from "../../shared/cluster/volumes/local-volumes.ts";
import { findCluster } from "../store/queries/finders.ts";
import type { Snapshot, Transaction } from "../store/store.ts";
import { isSameHost } from "./rejoined-hosts.ts";
import { putClaims, withLeft } from "./volume-claim-writes.ts";
import { claimantOf, hasClaimOn, placedClaims } from "./volume-claims.ts";

export function volumeMoves(snapshot: Snapshot): readonly VolumeMove[] {
  return findCluster(snapshot)?.volumeMoves ?? [];
}

export function unusableCopies(snapshot: Snapshot): readonly UnusableCopy[] {
  return findCluster(snapshot)?.unusableCopies ?? [];
}

export function markOf(snapshot: Snapshot, volume: string, node: Node): UnusableCopy | undefined {
  return unusableCopies(snapshot).find(
    (copy) => copy.volume === volume && isSameHost(snapshot, copy.place, node),
  );
}

/** Makes the node's copy usable again, because its mark is older than its data. */
export function liftMark(tx: Transaction, volume: string, node: Node): void {
  const mark = markOf(tx, volume, node);
  if (mark !== undefined)
    putMarks(
      tx,
      unusableCopies(tx).filter((copy) => copy !== mark),
    );
}

export function putMarks(tx: Transaction, marks: readonly UnusableCopy[]): void {
  const cluster = findCluster(tx);
  if (cluster !== undefined) tx.put("cluster", { ...cluster, unusableCopies: marks });
}

/** The target has all data of the source. So it gets the claims, and the source is stale. */
export function supersedeCopy(
  tx: Transaction,
  volume: string,
  { id: moveID, from, to }: Pick<VolumeMove, "id" | "from" | "to">,
): void {
  const isSource = ({ nodeID }: VolumePlace) => nodeID === from.nodeID;
  const after = (place: VolumePlace) => (isSource(place) ? { ...place, ...to } : place);
  const claims = placedClaims(tx);
  const moved = claims.filter(
    ({ claim, place }) => claim.volume === volume && [place, ...(claim.left ?? [])].some(isSource),
  );
  const claimants = moved
    .filter(({ place }) => after(place).nodeID === to.nodeID)
    .map(({ claim }) => claimantOf(claim));
  putMarks(tx, [...unusableCopies(tx), { volume, place: from, state: "stale", moveID, claimants }]);
  putClaims(
    tx,
    claims.map((each) =>
      moved.includes(each)
        ? { claim: withLeft(each.claim, each.claim.left?.map(after)), place: after(each.place) }
        : each,
    ),
  );
}

/** Whether the task runs the rsync of a move. Only these ignore marks and freezes. */
export function isCopier(snapshot: Snapshot, { serviceID }: Pick<Task, "serviceID">): boolean {
  return volumeMoves(snapshot).some(({ parts }) =>
    [parts.sender, parts.receiver].includes(serviceID),
  );
}

export function sentVolumesOf(snapshot: Snapshot, task: Task): readonly string[] | undefined {
  const isSender = volumeMoves(snapshot).some(({ parts }) => parts.sender === task.serviceID);
  return isSender ? mountedVolumesOf(task) : undefined;
}

export function mountsAny(task: Task, { volumes }: Pick<MoveRoute, "volumes">): boolean {
  return mountedVolumesOf(task).some((name) => volumes.includes(name));
}

/** The move that has frozen one of the task's volumes on this node. A task without a node may have a copy of its own. */
export function freezeOf(
  snapshot: Snapshot,
  task: Task,
  nodeID = task.nodeID,
): VolumeMove | undefined {
  return volumeMoves(snapshot).find((move) => {
    const { phase, from } = move;
    if (phase !== "stopping" && phase !== "stopped") return false;
    if (!mountsAny(task, move) || isCopier(snapshot, task)) return false;
    if (nodeID !== undefined) return nodeID === from.nodeID;
    const homes = snapshot.list("node").filter((node) => hasClaimOn(node, task));
    return homes.length === 0 || homes.some(({ id }) => id === from.nodeID);
  });
}
