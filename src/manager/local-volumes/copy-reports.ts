/** Brings the claims up to date with a node's report. README.md has the rules. */
import { defined, present } from "../../base/data/defined.ts";
import type {
  CopyRecord,
  CopyWriter,
  Node,
  StoredRecord,
  Task,
  VolumeClaim,
} from "../../shared/cluster/objects.ts";
import { hasEnded } from "../../shared/cluster/tasks/task-lifecycle.ts";
import {
  isSameWriter,
  JOB_SLOT,
  lastTurnOf,
  supersedes,
  writerOf,
} from "../../shared/cluster/volumes/copy-records.ts";
import { hasVolume, mountedVolumesOf } from "../../shared/cluster/volumes/local-volumes.ts";
import type { VolumeWriter } from "../../shared/cluster/volumes/volume-writers.ts";
import { findNode } from "../store/queries/finders.ts";
import type { Snapshot, Transaction } from "../store/store.ts";
import { copyOn } from "./copies.ts";
import { dismiss } from "./dismissals.ts";
import { liftMark, markOf, supersedeCopy } from "./move-marks.ts";
import { withUnknownCopies } from "./plan-claims.ts";
import { callReaders } from "./spare-copies.ts";
import { recordOn } from "./stored-records.ts";
import { claimedOn, exempt, isWaived } from "./unreported-nodes.ts";
import { acceptLoss, claimOn, putClaims, withLeft } from "./volume-claim-writes.ts";
import {
  claimKeyOf,
  claimsOn,
  locationOf,
  placedClaims,
  serviceOf,
  spareStateOf,
} from "./volume-claims.ts";

/**
 * Call it in the transaction that stores the node's description, so that no task is placed in between. `held` is set when
 * a session begins.
 */
export function takeReport(
  tx: Transaction,
  before: Node,
  records: readonly CopyRecord[] | undefined,
  held?: readonly VolumeWriter[],
): void {
  const claims = placedClaims(tx);
  if (records !== undefined) takeRecords(tx, before, records);
  if (held !== undefined) {
    // A node of 0.6.0 has no records.
    for (const writer of records === undefined ? held : [])
      if (writer.madeAt > (before.unreported?.revision ?? Number.POSITIVE_INFINITY))
        takeWrite(tx, before, writer, () => true);
    beginSession(tx, before, held);
  }
  if (placedClaims(tx).length > claims.length) callReaders(tx, claims, placedClaims(tx));
}

function beginSession(tx: Transaction, before: Node, held: readonly VolumeWriter[]): void {
  const { unreported, ...node } = findNode(tx, before.id);
  if (unreported === undefined && before.description !== undefined) return;
  tx.put("node", node);
  exempt(tx, claimedOn(node, held));
  const isNew = (volume: string) => hasVolume(node, volume) && !hasVolume(before, volume);
  const claims = placedClaims(tx);
  if (claims.some(({ claim }) => isNew(claim.volume)))
    putClaims(
      tx,
      claims.map((each) => (isNew(each.claim.volume) ? withUnknownCopies(tx, each, [node]) : each)),
    );
}

function storedOf(node: Node, { volume, identity }: CopyRecord): StoredRecord | undefined {
  return node.copyRecords?.find((each) => each.volume === volume && each.identity === identity);
}

function takeRecords(tx: Transaction, before: Node, reported: readonly CopyRecord[]): void {
  const records = reported.map((each) => withLoss(tx, before, each));
  const { copyRecords: _before, movedCopies: moved, ...rest } = findNode(tx, before.id);
  const movedCopies = moved?.filter(
    ({ volume, continues }) =>
      hasVolume(rest, volume) !== false &&
      !records.some((each) => !each.isMissing && each.continues.at(-1) === continues.at(-1)),
  );
  const node = { ...rest, ...present({ copyRecords: records, movedCopies }) };
  tx.put("node", node);
  for (const volume of new Set(records.map((each) => each.volume))) {
    const record = recordOn(node, volume);
    if (record === undefined || record.loss === "accepted") continue;
    const old = storedOf(before, record);
    const isBack = old?.isMissing === true && record.isMissing !== true;
    const isSame = record.generation === old?.generation && record.isSent === old.isSent;
    if (isSame && !isBack) continue;
    // The claims follow the store's own tasks anyway.
    const isKnown = ({ taskID }: CopyWriter) =>
      old?.writers.some((each) => each.taskID === taskID) ||
      (tx.get("task", taskID)?.nodeID === node.id && markOf(tx, volume, node) === undefined);
    const writers = record.writers.filter((each) => isBack || !isKnown(each));
    // The turns of a joining host may come from another cluster.
    const knownTurn = before.description === undefined ? Number.POSITIVE_INFINITY : lastTurnOf(old);
    takeWrites(tx, node, { ...record, writers }, knownTurn);
    // The host has returned to a snapshot, or the store lacks a move from here.
    if (lastTurnOf(record) < lastTurnOf(old) || (record.isSent && before.unreported))
      doubtStaleCopies(tx, volume, node);
    supersedeOlderCopies(tx, volume, node);
  }
}

/** A stale copy may have more than the claimed one. It counts as diverged, unless a record proves that it is older. */
function doubtStaleCopies(tx: Transaction, volume: string, home: Node): void {
  for (const node of tx.list("node")) {
    if (markOf(tx, volume, node)?.state !== "stale" || hasVolume(node, volume) === false) continue;
    const isLaterThan = (other: Node | undefined) =>
      lastTurnOf(recordOn(node, volume)) > lastTurnOf(recordOn(other, volume));
    for (const claim of claimsOn(home).get(volume) ?? []) takeWrite(tx, node, claim, isLaterThan);
  }
}

/** A user who removes first the service and then the volume wants a fresh start. */
function withLoss(snapshot: Snapshot, node: Node, record: CopyRecord): StoredRecord {
  const old = storedOf(node, record);
  if (old?.loss === "accepted" && old.generation === record.generation)
    return { ...record, loss: old.loss };
  if (record.isMissing !== true) return record;
  if (old?.isMissing === true) return { ...record, ...defined({ loss: old.loss }) };
  const needsIt = ({ serviceID, slot }: CopyWriter) =>
    snapshot.get("service", serviceID) !== undefined &&
    (slot === undefined || claimsOn(node).has(record.volume));
  const isOpen = record.isDeleted
    ? record.writers.some(needsIt)
    : !isSettled(snapshot, record.volume, node);
  return isOpen ? { ...record, loss: "open" } : record;
}

/** Whether a move or a user has declared that no replica needs the copy. */
function isSettled(snapshot: Snapshot, volume: string, node: Node): boolean {
  return (markOf(snapshot, volume, node) ?? spareStateOf(node, volume)) !== undefined;
}

/** A move's mark and a user's choice cover the writes up to `knownTurn`. */
function takeWrites(
  tx: Transaction,
  node: Node,
  { volume, writers }: CopyRecord,
  knownTurn: number,
): void {
  const wasSettled = isSettled(tx, volume, node);
  for (const writer of writers) {
    const { service, slot, turn } = writer;
    if (slot === undefined || (wasSettled && turn <= knownTurn)) continue;
    const claim = { volume, service, slot };
    const mayMove = turn > knownTurn || serviceOf(tx, claim) === undefined;
    const turnOn = (home: Node | undefined) =>
      recordOn(home, volume)?.writers.find((each) => isSameWriter(each, writer))?.turn ?? 0;
    takeWrite(tx, node, claim, (home) => mayMove && turn >= turnOn(home));
  }
}

/** The replica has written the node's copy. It claims the copy of its latest task, and the other one is diverged. */
function takeWrite(
  tx: Transaction,
  node: Node,
  made: VolumeClaim,
  isLaterThan: (home: Node | undefined) => boolean,
): void {
  const claims = placedClaims(tx);
  const held = claims.find(({ claim }) => claimKeyOf(claim) === claimKeyOf(made));
  // Only some jobs claim their volumes.
  if (held === undefined ? made.slot === JOB_SLOT : held.place.nodeID === node.id) return;
  liftMark(tx, made.volume, node);
  const others = claims.filter((each) => each !== held);
  const left = (held?.claim.left ?? []).filter(({ nodeID }) => nodeID !== node.id);
  const place = locationOf(node);
  if (held && (isWaived(node, made.volume) || !isLaterThan(tx.get("node", held.place.nodeID)))) {
    const claim = withLeft(held.claim, [...left, { ...place, isLater: true }]);
    return putClaims(tx, [...others, { ...held, claim }]);
  }
  const { claim } = claimOn(place, made, held && [...left, { ...held.place, isLater: true }]);
  putClaims(tx, [...others, { claim: { ...claim, wasListed: true }, place }]);
  for (const task of tx.tasksOfService(serviceOf(tx, made)?.id ?? ""))
    if (isSameWriter(writerOf(task), made) && (task.nodeID ?? node.id) !== node.id)
      dismissUser(tx, task, made.volume);
}

/** Repeats the end of each move to or from this node that the store lacks. */
function supersedeOlderCopies(tx: Transaction, volume: string, node: Node): void {
  const routes = tx.list("node").flatMap((other) => [
    { from: node, to: other },
    { from: other, to: node },
  ]);
  for (const { from, to } of routes) {
    const [source, target] = [recordOn(from, volume), recordOn(to, volume)];
    if (!source || !target || !supersedes(target, source)) continue;
    const isGivenUp = target.loss === "accepted" || spareStateOf(to, volume) === "forgotten";
    if (isGivenUp || markOf(tx, volume, from) || markOf(tx, volume, to)) continue;
    if (hasVolume(from, volume) === false) acceptLoss(tx, volume, from.id);
    if (copyOn(tx, volume, from.id) === undefined) continue;
    supersedeCopy(tx, volume, {
      id: `${from.id} ${to.id}`,
      from: locationOf(from),
      to: locationOf(to),
    });
    for (const task of tx.tasksOfNode(from.id)) dismissUser(tx, task, volume);
  }
}

function dismissUser(tx: Transaction, task: Task, volume: string): void {
  if (!hasEnded(task) && mountedVolumesOf(task).includes(volume)) dismiss(tx, task);
}
