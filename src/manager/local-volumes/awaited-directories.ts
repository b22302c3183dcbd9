/**
 * The volumes and bound paths for which tasks wait. Each node looks into them at once, and every second while they are
 * empty. That is also how the managers learn which nodes have a path. Pure.
 */
import { meetsExpressions } from "../../shared/cluster/nodes/constraints.ts";
import { nodeStateOf } from "../../shared/cluster/nodes/node-state.ts";
import type { Task } from "../../shared/cluster/objects.ts";
import { isDeferred, isWanted } from "../../shared/cluster/tasks/task-lifecycle.ts";
import {
  directoriesOn,
  followedVolumesOf,
  hasDirectories,
  mountedVolumesOf,
} from "../../shared/cluster/volumes/local-volumes.ts";
import type { Snapshot } from "../store/store.ts";

/** The answers must fit into a node's description. Further names follow when the first tasks have their nodes. */
const NAMES_BYTES_MAX = 4_000;

/** Sorted. */
export function awaitedDirectories(snapshot: Snapshot): readonly string[] {
  const waiting = snapshot.list("task").filter(mayAwaitDirectories);
  const { first = [], refused = [] } = Object.groupBy(waiting, ({ status }) =>
    status.err === undefined ? "first" : "refused",
  );
  const names = new Set([
    ...first.flatMap((task) => newDirectoriesOf(snapshot, task)),
    ...refused.flatMap((task) => {
      const node = snapshot.get("node", task.nodeID ?? "");
      return node ? directoriesOn(node, task) : followedVolumesOf(task).map(({ name }) => name);
    }),
  ]);
  let bytes = 0;
  return [...names].filter((name) => (bytes += name.length) <= NAMES_BYTES_MAX).sort();
}

export function mayAwaitDirectories(task: Task): boolean {
  const isPending = task.status?.state === "pending" && hasDirectories(task);
  return isPending && isWanted(task) && !isDeferred(task);
}

/** Whether a node has yet to answer. Without this wait, a first task would miss files that a user has just copied. */
export function awaitsLooks(snapshot: Snapshot, task: Task): boolean {
  const names = newDirectoriesOf(snapshot, task);
  if (names.length === 0) return false;
  return snapshot
    .list("node")
    .filter((node) => nodeStateOf(node).kind === "ready")
    .filter((node) => meetsExpressions(task.spec.placement?.constraints, node))
    .some(({ description }) =>
      names.some((name) => description?.lookedFor?.includes(name) === false),
    );
}

/** The directories that no earlier task of its slot or job has had. A user may have filled or emptied them while none ran. */
function newDirectoriesOf(snapshot: Snapshot, task: Task): readonly string[] {
  const names = followedVolumesOf(task).map(({ name }) => name);
  if (names.length === 0) return names;
  const used = snapshot
    .tasksOfService(task.serviceID)
    .filter(({ slot }) => task.jobIteration !== undefined || slot === task.slot)
    .filter(({ status, desiredState }) => status.containerStatus && desiredState !== "remove")
    .flatMap(mountedVolumesOf);
  return names.filter((name) => !used.includes(name));
}
