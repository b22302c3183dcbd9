/**
 * The copies with a task's files that the task would not get, because its service has changed. The mount has another
 * source, or a constraint has sent a global service to another node. Pure.
 */
import { onceForEach } from "../../base/data/memo.ts";
import { isAtOrBelow } from "../../base/disk/host-path.ts";
import { meetsExpressions } from "../../shared/cluster/nodes/constraints.ts";
import type { CopyWriter, Node, StoredRecord, Task } from "../../shared/cluster/objects.ts";
import { stopMsMaxOf } from "../../shared/cluster/tasks/stop-times.ts";
import { hasEnded } from "../../shared/cluster/tasks/task-lifecycle.ts";
import { isBoundPath, isMissing, writerOf } from "../../shared/cluster/volumes/copy-records.ts";
import {
  bindsAgainOn,
  directoriesOn,
  hasCopy,
  hasDirectories,
  hasFiles,
  isSharedOn,
  recordedMountsOn,
} from "../../shared/cluster/volumes/local-volumes.ts";
import type { Snapshot } from "../store/store.ts";
import { laterNodeOf } from "./rejoined-hosts.ts";
import { recordsOn } from "./stored-records.ts";
import { claimKeyOf, claimKeysOn, claimsOn, spareStateOf } from "./volume-claims.ts";
import { staysWithVolumes } from "./volume-policy.ts";

export interface FormerCopy {
  readonly volume: string;
  readonly node: Node;
  /** The source that the task has at the same path. */
  readonly successor: string;
  /**
   * The replica's last start on the successor. `unused`: there was none. `earlier`: it has written this copy since.
   * `empty`: it found no files.
   */
  readonly start: "unused" | "earlier" | "empty";
}

/** One replica's last start on a copy. */
interface Start {
  readonly node: Node;
  readonly record: StoredRecord;
  readonly writer: CopyWriter;
}

/** A replica that has found files in the new source has no former copy. */
export function formerCopiesOf(snapshot: Snapshot, task: Task): readonly FormerCopy[] {
  if (task.jobIteration !== undefined || !hasDirectories(task)) return [];
  const starts = startsAmong(snapshot.list("node")).get(keyOf(writerOf(task))) ?? [];
  return starts.flatMap((former): FormerCopy | [] => {
    const { node, record, writer } = former;
    const { volume } = record;
    if (!isLeft(snapshot, task, former)) return [];
    const mounts = recordedMountsOn(snapshot.get("node", task.nodeID ?? "") ?? node, task);
    const successor = mounts.find(({ name, target }) =>
      writer.target === undefined ? name === volume : isAtOrBelow(writer.target, target),
    )?.name;
    if (successor === undefined) return [];
    const isOwn = (start: Start) =>
      start.record.volume === successor &&
      (task.slot !== undefined || start.node.id === task.nodeID);
    const own = starts.findLast(isOwn);
    const copy = { volume, node, successor };
    if (own === undefined) return { ...copy, start: "unused" };
    if (isOutdatedBy(snapshot, own, former)) return { ...copy, start: "earlier" };
    return (own.writer.emptyTurn ?? 0) > writer.turn ? { ...copy, start: "empty" } : [];
  });
}

/** Whether the replica has continued its work on the other copy. */
function isOutdatedBy(snapshot: Snapshot, own: Start, other: Start): boolean {
  if (own.writer.turn >= other.writer.turn) return false;
  // Two volumes can bind one device.
  if (own.node === other.node)
    return own.record.directory === undefined || own.record.directory !== other.record.directory;
  if (own.writer.slot !== undefined) return true;
  // The tasks of a global service that have run side by side each have files of their own.
  const [first, second] = [own, other].map(({ writer }) => snapshot.get("task", writer.taskID));
  if (first === undefined || second === undefined || !hasEnded(first)) return false;
  const { createdAt, status } = second;
  const ranAtMs = Math.max(
    Date.parse(createdAt),
    Date.parse(status.timestamp) - stopMsMaxOf(second),
  );
  return Date.parse(first.status.timestamp) < ranAtMs;
}

/** The former copies for which a task that stays must find files in its new source. */
export function awaitedFormerCopiesOf(snapshot: Snapshot, task: Task): readonly FormerCopy[] {
  const ahead = formerCopiesOf(snapshot, task).filter(({ start }) => start !== "empty");
  return ahead.length > 0 && staysWithVolumes(snapshot, task.serviceAnnotations.labels)
    ? ahead
    : [];
}

/**
 * Why the task cannot start on the successor. `several`: hosts often have other files at a bind mount's path, so only the
 * user knows which ones are meant. Undefined if a node that may take the task has files there, or has yet to look.
 */
export function lackOf(
  snapshot: Snapshot,
  task: Task,
  { volume, node: home, successor, start }: FormerCopy,
): "empty" | "earlier" | "several" | undefined {
  if (start === "earlier") return start;
  const nodes = snapshot
    .list("node")
    .filter((node) => task.slot !== undefined || node.id === task.nodeID)
    .filter((node) => meetsExpressions(task.spec.placement?.constraints, node))
    .filter((node) => hasCopy(node, successor) !== false || bindsAgainOn(node, task, successor));
  if (nodes.length === 0) return "empty";
  // Another replica's node has that replica's files.
  const filled = nodes.filter(
    (node) => hasFiles(node, successor) && (node === home || !claimsOn(node).has(volume)),
  );
  return isBoundPath(successor) && filled.length > 1 ? "several" : undefined;
}

/** Whether the copy has files that no user has given up, and the task would not get them. */
function isLeft(snapshot: Snapshot, task: Task, { node, record, writer }: Start): boolean {
  const { volume } = record;
  if (hasCopy(node, volume) === false || hasFiles(node, volume) === false) return false;
  const isMounted = directoriesOn(node, task).includes(volume);
  if (writer.slot !== undefined)
    return (
      !isMounted && claimKeysOn(node).has(claimKeyOf({ ...writer, slot: writer.slot, volume }))
    );
  if (isSharedOn(node, volume) || spareStateOf(node, volume) !== undefined) return false;
  if (node.id === task.nodeID) return !isMounted;
  const { placement } = snapshot.get("service", task.serviceID)?.spec.taskTemplate ?? task.spec;
  return !meetsExpressions(placement?.constraints, node) && !laterNodeOf(snapshot, node);
}

/** By replica, the oldest first. */
const startsAmong = onceForEach((nodes: readonly Node[]) => {
  const starts = nodes.flatMap((node) =>
    recordsOn(node)
      .filter((record) => !isMissing(record))
      .flatMap((record) => record.writers.map((writer): Start => ({ node, record, writer }))),
  );
  starts.sort((a, b) => a.writer.turn - b.writer.turn);
  return Map.groupBy(starts, ({ writer }) => keyOf(writer));
});

function keyOf({ service, slot }: Pick<CopyWriter, "service" | "slot">): string {
  return `${service} ${slot}`;
}
