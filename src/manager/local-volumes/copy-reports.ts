/** Stores a node's records, and applies the changes that `readReport` finds in them. */

import { unreachable } from "../../base/assert.ts";
import { present } from "../../base/data/defined.ts";
import type { Node, NodeDescription, Task, VolumeClaim } from "../../shared/cluster/objects.ts";
import { hasEnded } from "../../shared/cluster/tasks/task-lifecycle.ts";
import { isMissing, isSameWriter, writerOf } from "../../shared/cluster/volumes/copy-records.ts";
import {
  hasCopy,
  hasVolume,
  mountedVolumesOf,
} from "../../shared/cluster/volumes/local-volumes.ts";
import { decodeRecords, encodeRecord } from "../../shared/cluster/volumes/record-format.ts";
import type { VolumeWriter } from "../../shared/cluster/volumes/volume-writers.ts";
import { findNode } from "../store/queries/finders.ts";
import type { Transaction } from "../store/store.ts";
import { copyOn } from "./copies.ts";
import { dismiss } from "./dismissals.ts";
import { liftMark, markOf, supersedeCopy } from "./move-marks.ts";
import { withUnknownCopies } from "./plan-claims.ts";
import { type ReportChange, readReport, storedRecordsOf } from "./read-report.ts";
import { callReaders } from "./spare-copies.ts";
import { claimedOn, distrustStore, exempt } from "./unreported-nodes.ts";
import { acceptLoss, claimOn, putClaims, putForgotten, withLeft } from "./volume-claim-writes.ts";
import { claimKeyOf, locationOf, placedClaims, serviceOf } from "./volume-claims.ts";

/**
 * Call it in the transaction that stores the node's description, so that no task is placed in between. `held` is set when
 * a session begins.
 */
export function takeReport(
  tx: Transaction,
  before: Node,
  { copyRecords, bindRecords = [] }: Pick<NodeDescription, "copyRecords" | "bindRecords">,
  held?: readonly VolumeWriter[],
): void {
  const claims = placedClaims(tx);
  if (copyRecords !== undefined) {
    const records = storedRecordsOf(tx, before, decodeRecords([...bindRecords, ...copyRecords]));
    const { copyRecords: _before, movedCopies: moved, ...rest } = findNode(tx, before.id);
    const movedCopies = moved?.filter(
      ({ volume, continues }) =>
        hasVolume(rest, volume) !== false &&
        !records.some((each) => !isMissing(each) && each.continues.at(-1) === continues.at(-1)),
    );
    tx.put("node", {
      ...rest,
      ...present({ copyRecords: records.map(encodeRecord), movedCopies }),
    });
    for (const change of readReport(tx, before, findNode(tx, before.id))) apply(tx, change);
  }
  if (held !== undefined) beginSession(tx, before, held);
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

function apply(tx: Transaction, change: ReportChange): void {
  switch (change.kind) {
    case "claim":
    case "diverge":
    case "hand over":
      return takeWrite(tx, change.kind, change.claim, findNode(tx, change.nodeID));
    case "give up":
      return putForgotten(tx, change.volume, change.nodeID);
    case "move":
      return repeatMove(tx, change.volume, change.from, change.to);
    case "distrust":
      return distrustStore(tx);
    default:
      unreachable(change);
  }
}

function takeWrite(
  tx: Transaction,
  kind: "claim" | "diverge" | "hand over",
  made: VolumeClaim,
  node: Node,
): void {
  liftMark(tx, made.volume, node);
  const claims = placedClaims(tx);
  const held = claims.find(({ claim }) => claimKeyOf(claim) === claimKeyOf(made));
  const others = claims.filter((each) => each !== held);
  const left = (held?.claim.left ?? []).filter(({ nodeID }) => nodeID !== node.id);
  const place = locationOf(node);
  if (held && kind === "diverge") {
    const claim = withLeft(held.claim, [...left, { ...place, isLater: true }]);
    return putClaims(tx, [...others, { ...held, claim }]);
  }
  const earlier = held && kind === "claim" ? [{ ...held.place, isLater: true } as const] : [];
  const { claim } = claimOn(place, made, [...left, ...earlier]);
  putClaims(tx, [...others, { claim: { ...claim, wasListed: true }, place }]);
  if (held && kind === "hand over") putForgotten(tx, made.volume, held.place.nodeID);
  for (const task of tx.tasksOfService(serviceOf(tx, made)?.id ?? ""))
    if (isSameWriter(writerOf(task), made) && (task.nodeID ?? node.id) !== node.id)
      dismissUser(tx, task, made.volume);
}

function repeatMove(tx: Transaction, volume: string, from: Node, to: Node): void {
  // Two copies may continue the same one, and only the first gets its claims.
  if (markOf(tx, volume, from) ?? markOf(tx, volume, to)) return;
  if (hasCopy(from, volume) === false) acceptLoss(tx, volume, from.id);
  if (copyOn(tx, volume, from.id) === undefined) return;
  const route = { id: `${from.id} ${to.id}`, from: locationOf(from), to: locationOf(to) };
  supersedeCopy(tx, volume, route);
  for (const task of tx.tasksOfNode(from.id)) dismissUser(tx, task, volume);
}

function dismissUser(tx: Transaction, task: Task, volume: string): void {
  if (!hasEnded(task) && mountedVolumesOf(task).includes(volume)) dismiss(tx, task);
}
