/** Corrects the claims from a backup, which is older than the disks. README.md has the rules. */
import { meetsExpressions } from "../../shared/cluster/nodes/constraints.ts";
import { nodeStateOf } from "../../shared/cluster/nodes/node-state.ts";
import type { Node, Task, VolumePlace } from "../../shared/cluster/objects.ts";
import { hasEnded } from "../../shared/cluster/tasks/task-lifecycle.ts";
import { hasVolume } from "../../shared/cluster/volumes/local-volumes.ts";
import type { VolumeWriter } from "../../shared/cluster/volumes/volume-writers.ts";
import type { Snapshot, Transaction } from "../store/store.ts";
import { dismiss } from "./dismissals.ts";
import { liftMark } from "./move-marks.ts";
import { laterNodeOf } from "./rejoined-hosts.ts";
import { claimOn, putClaims, withLeft } from "./volume-claim-writes.ts";
import {
  claimKeyOf,
  claimsMadeBy,
  locationOf,
  type PlacedClaim,
  placedClaims,
  serviceOf,
} from "./volume-claims.ts";
import { staysWithVolumes } from "./volume-policy.ts";

/** The first write to a restored store. */
export function markRestored(tx: Transaction): void {
  for (const node of tx.list("node")) tx.put("node", { ...node, backupRevision: tx.revision });
  putClaims(
    tx,
    placedClaims(tx).map(({ claim, place }) => ({ claim: { ...claim, isRestored: true }, place })),
  );
}

/** The nodes that may still report a later writer. A node that is down counts too, because the data may be there. */
export function unreportedNodes(snapshot: Snapshot): readonly Node[] {
  return snapshot
    .list("node")
    .filter((node) => node.backupRevision !== undefined && nodeStateOf(node).kind !== "left")
    .filter((node) => laterNodeOf(snapshot, node) === undefined);
}

/** Takes the first report of a node that is new, or whose record is from a backup. The store has its description. */
export function takeFirstReport(
  tx: Transaction,
  nodeID: string,
  writers: readonly VolumeWriter[],
): void {
  const found = tx.get("node", nodeID);
  if (found === undefined) return;
  const { backupRevision, ...node } = found;
  tx.put("node", node);
  const byKey = new Map(writers.map((writer) => [claimKeyOf(writer), writer]));
  const claims = placedClaims(tx).map((held) => {
    const writer = byKey.get(claimKeyOf(held.claim));
    if (held.place.nodeID === nodeID) return writer === undefined ? held : confirmed(held);
    if (backupRevision !== undefined && writer !== undefined && writer.madeAt > backupRevision)
      return followWriter(tx, held, found, backupRevision);
    return withCopyOn(tx, held, found);
  });
  putClaims(tx, claims);
}

/** A claim is in doubt until all nodes have reported, and while another copy may be newer. Only a task that stays waits. */
export function withDoubtResolved(snapshot: Snapshot, held: PlacedClaim): PlacedClaim {
  const { claim } = held;
  if (claim.isRestored !== true) return held;
  const labels = serviceOf(snapshot, claim)?.spec.labels ?? {};
  const isOpen =
    (snapshot.get("node", held.place.nodeID) !== undefined &&
      unreportedNodes(snapshot).length > 0) ||
    claim.left?.some(({ isUnknown }) => isUnknown) === true;
  return isOpen && staysWithVolumes(snapshot, labels) ? held : confirmed(held);
}

function confirmed({
  claim: { isRestored: _isRestored, ...claim },
  place,
}: PlacedClaim): PlacedClaim {
  return { claim, place };
}

/** The replica has come to this node after the backup. Its restored tasks stop, and its earlier copy stays named. */
function followWriter(
  tx: Transaction,
  { claim, place }: PlacedClaim,
  node: Node,
  backupRevision: number,
): PlacedClaim {
  const tasks = tx
    .tasksOfService(serviceOf(tx, claim)?.id ?? "")
    .filter((task) => claimsMadeBy(task).some((made) => claimKeyOf(made) === claimKeyOf(claim)))
    .filter(({ nodeID }) => nodeID !== undefined && nodeID !== node.id);
  for (const task of tasks.filter((each) => !hasEnded(each))) dismiss(tx, task);
  liftMark(tx, claim.volume, node);
  const hasWrittenSince = ({ nodeID, madeAt = 0, status }: Task) =>
    nodeID === place.nodeID &&
    madeAt > backupRevision &&
    (status.state === "running" || status.containerStatus !== undefined);
  const old: VolumePlace = tasks.some(hasWrittenSince)
    ? { ...place, isLater: true }
    : { ...place, isUnknown: true };
  const others = (claim.left ?? []).filter(({ nodeID }) => nodeID !== node.id);
  return claimOn(locationOf(node), claim, [...others, old]);
}

/** The node's copy has no known writer. `planClaims` drops it again if it turns out to be no data. */
function withCopyOn(snapshot: Snapshot, held: PlacedClaim, node: Node): PlacedClaim {
  const { volume, left = [] } = held.claim;
  const { placement } = serviceOf(snapshot, held.claim)?.spec.taskTemplate ?? {};
  if (hasVolume(node, volume) !== true || left.some(({ nodeID }) => nodeID === node.id))
    return held;
  if (!meetsExpressions(placement?.constraints, node)) return held;
  return {
    ...held,
    claim: withLeft(held.claim, [...left, { ...locationOf(node), isUnknown: true }]),
  };
}
