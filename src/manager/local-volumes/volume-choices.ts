/** A user's choice between the copies of a local volume: `weft volume return` and `weft volume forget`. */

import { ConflictError, NotFoundError } from "../../base/errors.ts";
import { meetsExpressions } from "../../shared/cluster/nodes/constraints.ts";
import { canHostTasks, nodeStateOf, presenceOf } from "../../shared/cluster/nodes/node-state.ts";
import {
  isTaskStateAtLeast,
  type Node,
  type Service,
  type Task,
  type VolumePlace,
} from "../../shared/cluster/objects.ts";
import { isInPhase, isWanted } from "../../shared/cluster/tasks/task-lifecycle.ts";
import { JOB_SLOT, nounOf } from "../../shared/cluster/volumes/copy-records.ts";
import {
  directoriesOn,
  followedVolumesOf,
  hasCopy,
  lackOn,
} from "../../shared/cluster/volumes/local-volumes.ts";
import type { Snapshot, Transaction } from "../store/store.ts";
import { copyOn } from "./copies.ts";
import { dataElsewhere } from "./data-elsewhere.ts";
import { dismiss, mayBeReplaced } from "./dismissals.ts";
import { awaitedFormerCopiesOf, type FormerCopy } from "./former-copies.ts";
import { isUsing } from "./plan-claims.ts";
import { exempt, isWaived } from "./unreported-nodes.ts";
import {
  claimOn,
  putClaims,
  putForgotten,
  withLeft,
  withoutOwnCopy,
} from "./volume-claim-writes.ts";
import {
  claimantOf,
  hasReplica,
  locationOf,
  type PlacedClaim,
  placedClaims,
  serviceOf,
} from "./volume-claims.ts";

/** Moves the tasks that lack this copy's data to its node. Other replicas stay, and jobs follow with their next run. */
export function returnToCopy(tx: Transaction, volume: string, node: Node): void {
  const place = locationOf(node);
  if (hasCopy(node, volume) === false)
    throw new ConflictError(
      `${nounOf(volume)} is ${lackOn(node, volume)} on ${place.name}: see 'weft volume ls'`,
    );
  const isThere = ({ nodeID }: VolumePlace) => nodeID === node.id;
  const before = placedClaims(tx);
  const claimants = new Set(
    claimsReturningTo(tx, volume, node).map(({ claim }) => claimantOf(claim)),
  );
  // A task's other volumes return with it.
  const returning = before.filter(
    ({ claim }) =>
      claimants.has(claimantOf(claim)) &&
      (claim.volume === volume ||
        claim.left?.some(isThere) === true ||
        hasCopy(node, claim.volume) === true),
  );
  const isReplaced = ({ claim, place: at }: PlacedClaim) =>
    isThere(at) &&
    !hasReplica(tx, claim) &&
    returning.some((it) => it.claim.service === claim.service && it.claim.volume === claim.volume);
  const claims = before.flatMap((each) => {
    if (!returning.includes(each)) return isReplaced(each) ? [] : each;
    return claimOn({ ...each.claim.left?.find(isThere), ...place }, each.claim);
  });
  const moving = tx
    .list("task")
    .filter((task) => isUser(task, volume) && task.nodeID !== node.id)
    .filter((task) => (homeOf(claims, task, volume) ?? place).nodeID === node.id)
    .filter((task) => dataElsewhere(tx, claims, task, volume).some(isThere));
  const endsWait = tx.list("node").some((each) => each.unreported && !isWaived(each, volume));
  if (moving.length === 0 && returning.length === 0 && !endsWait) {
    throw new NotFoundError(
      `no task can return to ${nounOf(volume)} on ${place.name}: see 'weft volume ls'`,
    );
  }
  for (const task of moving) checkTakes(node, tx.get("service", task.serviceID));
  putClaims(tx, claims);
  exempt(tx, [{ volume }, ...returning.map(({ claim }) => ({ volume: claim.volume }))]);
  // A task that is still stopping would be recorded as the writer of another copy.
  const stopping = tx
    .list("task")
    .filter((task) => isUsing(task) && !isWanted(task) && claimants.has(replicaOf(task)));
  for (const task of [...moving, ...stopping]) dismiss(tx, task);
  for (const { claim, place: old } of returning)
    for (const { nodeID } of [old, ...(claim.left ?? [])])
      if (!copyOn(tx, claim.volume, nodeID)?.leftBy.length) putForgotten(tx, claim.volume, nodeID);
}

/**
 * The claims that `weft volume return` puts on the node's copy. A copy that no replica has left goes to one replica of each
 * service, unless another one has its data there.
 */
export function claimsReturningTo(
  snapshot: Snapshot,
  volume: string,
  node: Node,
): readonly PlacedClaim[] {
  const all = placedClaims(snapshot).filter(({ claim }) => claim.volume === volume);
  const isThere = ({ nodeID }: VolumePlace) => nodeID === node.id;
  const hasLeftIt = ({ claim }: PlacedClaim) =>
    claim.left?.some((other) => isThere(other) && other.isUnknown !== true) === true;
  const isKnown = all.some(hasLeftIt);
  const allows = ({ claim }: PlacedClaim) =>
    meetsExpressions(serviceOf(snapshot, claim)?.spec.taskTemplate.placement?.constraints, node);
  const urgencyOf = (each: PlacedClaim) => urgency(snapshot, each, node);
  return [...Map.groupBy(all, ({ claim }) => claim.service).values()].flatMap((claims) => {
    if (claims.some(hasLeftIt)) return claims.filter(hasLeftIt);
    const live = claims.filter(({ claim }) => hasReplica(snapshot, claim));
    const candidates = live.length > 0 ? live : claims;
    if (candidates.some(({ place }) => isThere(place))) return [];
    // A service that only shares the present copy follows. Any other service stays.
    const follows = ({ place }: PlacedClaim) =>
      !isKnown || all.some((other) => hasLeftIt(other) && other.place.nodeID === place.nodeID);
    return candidates
      .filter((each) => allows(each) && follows(each))
      .sort((a, b) => urgencyOf(b) - urgencyOf(a) || a.claim.slot - b.claim.slot)
      .slice(0, 1);
  });
}

/** A replica whose host had the node's name comes first, then one that cannot use its own copy. */
function urgency(snapshot: Snapshot, { claim, place }: PlacedClaim, target: Node): number {
  if (place.name === locationOf(target).name) return 2;
  const node = snapshot.get("node", place.nodeID);
  return node !== undefined && canHostTasks(node) && hasCopy(node, claim.volume) !== false ? 0 : 1;
}

function replicaOf({ serviceAnnotations, slot = JOB_SLOT }: Task): string {
  return claimantOf({ service: serviceAnnotations.name, slot });
}

function homeOf(
  claims: readonly PlacedClaim[],
  task: Task,
  volume: string,
): VolumePlace | undefined {
  return claims.find(
    ({ claim }) => claim.volume === volume && claimantOf(claim) === replicaOf(task),
  )?.place;
}

/** Ends the claims on these nodes' copies. A task on an absent one of them does not take its slot back. */
export function forgetCopies(tx: Transaction, volume: string, nodeIDs: ReadonlySet<string>): void {
  const outdated = [...nodeIDs]
    .flatMap((nodeID) => tx.tasksOfNode(nodeID))
    .filter((task) => leavesCopy(tx, task, volume));
  // Such a task would claim the copy again.
  for (const task of outdated) dismiss(tx, task);
  forgetLeftCopies(tx, volume, nodeIDs);
  exempt(tx, [{ volume }], nodeIDs);
  const claims = placedClaims(tx).flatMap((each) =>
    each.claim.volume === volume && nodeIDs.has(each.place.nodeID)
      ? withoutOwnCopy(each.claim)
      : each,
  );
  putClaims(tx, claims);
  for (const nodeID of nodeIDs) {
    putForgotten(tx, volume, nodeID);
    // A task that waits on this node gets a successor, which the rules place anew.
    for (const task of tx.tasksOfNode(nodeID).filter((each) => isUser(each, volume)))
      if (!isTaskStateAtLeast(task.status.state, "running") && mayBeReplaced(task))
        dismiss(tx, task);
  }
}

/** Whether the task runs only because its successor, which has another volume, waits for the files of this one. */
function leavesCopy(snapshot: Snapshot, task: Task, volume: string): boolean {
  const isOfCopy = (former: FormerCopy) =>
    former.volume === volume && former.node.id === task.nodeID;
  return (
    isInPhase(task, "starting", "running") &&
    snapshot
      .tasksOfService(task.serviceID)
      .filter((next) => next.id !== task.id && next.slot === task.slot && isWanted(next))
      .some((next) => awaitedFormerCopiesOf(snapshot, next).some(isOfCopy))
  );
}

/** Whether a task uses the node's copy or is about to. No user can give that copy up. */
export function isCopyInUse(snapshot: Snapshot, volume: string, nodeID: string): boolean {
  const node = snapshot.get("node", nodeID);
  if (node?.status.state !== "ready" || hasCopy(node, volume) === false) return false;
  const isPlaced = (task: Task) => isInPhase(task, "starting", "running", "stopping");
  return snapshot
    .tasksOfNode(nodeID)
    .filter((task) => isPlaced(task) && directoriesOn(node, task).includes(volume))
    .some((task) => !leavesCopy(snapshot, task, volume));
}

/** Gives up the writes of the replicas that have left these copies. Other tasks may continue to use them. */
export function forgetLeftCopies(
  tx: Transaction,
  volume: string,
  nodeIDs: ReadonlySet<string>,
): void {
  const isKept = ({ nodeID }: VolumePlace) => !nodeIDs.has(nodeID);
  const claims = placedClaims(tx).map(({ claim, place }) => ({
    claim: claim.volume === volume ? withLeft(claim, claim.left?.filter(isKept)) : claim,
    place,
  }));
  putClaims(tx, claims);
  for (const nodeID of nodeIDs) {
    putForgotten(tx, volume, nodeID);
    const node = tx.get("node", nodeID);
    const isReleased = (task: Task) =>
      isWanted(task)
        ? task.jobIteration === undefined && presenceOf(task, node) !== "present"
        : isUsing(task);
    for (const task of tx.tasksOfNode(nodeID))
      if (follows(task, volume) && isReleased(task)) dismiss(tx, task);
  }
}

function isUser(task: Task, volume: string): boolean {
  const isPlaced = task.nodeID !== undefined && isInPhase(task, "pending", "starting", "running");
  return isPlaced && task.jobIteration === undefined && follows(task, volume);
}

function follows(task: Task, volume: string): boolean {
  return followedVolumesOf(task).some(({ name }) => name === volume);
}

/** The task would stop for nothing if the node refused its successor. */
function checkTakes(node: Node, service: Service | undefined): void {
  const { name } = locationOf(node);
  if (nodeStateOf(node).kind !== "ready" || node.spec.availability !== "active") {
    throw new ConflictError(
      `${name} takes no tasks: it has to be ready and active in 'docker node ls'`,
    );
  }
  if (!meetsExpressions(service?.spec.taskTemplate.placement?.constraints, node)) {
    throw new ConflictError(
      `a constraint of ${service?.spec.name} excludes ${name}: remove it with 'docker service update --constraint-rm'`,
    );
  }
}
