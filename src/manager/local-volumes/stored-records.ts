/** The nodes' last reported records of their copies, and what a new writer adds to them. Pure. */

import { onceForEach } from "../../base/data/memo.ts";
import type { Node, StoredRecord, Task, VolumeClaim } from "../../shared/cluster/objects.ts";
import { keepsData } from "../../shared/cluster/tasks/failover.ts";
import { contentOf, isMissing, lastTurnOf } from "../../shared/cluster/volumes/copy-records.ts";
import {
  hasCopy,
  hasDirectories,
  mountedVolumesOf,
} from "../../shared/cluster/volumes/local-volumes.ts";
import { decodeRecords } from "../../shared/cluster/volumes/record-format.ts";
import type { Snapshot } from "../store/store.ts";
import { sentVolumesOf } from "./move-marks.ts";

export function recordsOn(node: Node | undefined): readonly StoredRecord[] {
  return node?.copyRecords === undefined ? [] : decodeRecords(node.copyRecords);
}

/** The record of the node's copy, or of its last one if it has none. */
export function recordOn(node: Node | undefined, volume: string): StoredRecord | undefined {
  const record = recordsOn(node).findLast((each) => each.volume === volume);
  if (!node || !record || (isMissing(record) && hasCopy(node, volume))) return undefined;
  return { ...record, ...node.movedCopies?.find((each) => each.volume === volume) };
}

/** Whether the node's copy was empty after its last writer. It then holds no task, and causes no warning. */
export function isBlankOn(node: Node | undefined, volume: string): boolean {
  const record = recordsOn(node).findLast((each) => each.volume === volume);
  return record !== undefined && contentOf(record) === "none";
}

/** Whether the node's copy was deleted or emptied on its own disk. A copy whose disk is away may return. */
export function isDeletedOn(node: Node | undefined, volume: string): boolean {
  return recordOn(node, volume)?.state.kind === "deleted";
}

/** Whether the copy's last writer found a user's files. Those from before the replica's first start are no copy of its data. */
export function hasUsersFilesOf(
  node: Node | undefined,
  { volume, firstUse }: VolumeClaim,
): boolean {
  const { providedAtMs } = recordOn(node, volume) ?? {};
  return (
    providedAtMs !== undefined && (firstUse === undefined || providedAtMs >= Date.parse(firstUse))
  );
}

/** The copies that have vanished under their services, until they return or a user gives them up. */
export function openLossesOn(node: Node | undefined): readonly StoredRecord[] {
  return recordsOn(node).filter((record) => isMissing(record) && record.loss === "open");
}

/** Gives a task with volumes what its node records before the start. */
export function withTurn(snapshot: Snapshot, task: Task, node: Node): Task {
  const sentVolumes = sentVolumesOf(snapshot, task);
  if (sentVolumes !== undefined) return { ...task, sentVolumes };
  // A reader may start first, and then copies its project's files into the volume.
  const movedCopies = node.movedCopies?.filter(({ volume }) =>
    mountedVolumesOf(task).includes(volume),
  );
  const informed = movedCopies?.length ? { ...task, movedCopies } : task;
  if (!hasDirectories(task) || !keepsData(task.spec)) return informed;
  return { ...informed, volumeTurn: Math.max(0, ...turnsOf(snapshot.list("node"))) + 1 };
}

const turnsOf = onceForEach((nodes: readonly Node[]) =>
  nodes.map((node) => Math.max(0, ...recordsOn(node).map(lastTurnOf))),
);
