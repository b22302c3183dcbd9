/** The scheduler's wait for the nodes' reports on devices. */

import { nodeStateOf } from "../../shared/cluster/nodes/node-state.ts";
import type { Mount, Task } from "../../shared/cluster/objects.ts";
import { isWritable } from "../../shared/cluster/tasks/failover.ts";
import { asReplica } from "../../shared/cluster/tasks/one-off.ts";
import { hasEnded, isDeferred, isWanted } from "../../shared/cluster/tasks/task-lifecycle.ts";
import { soughtPathsOf } from "../../shared/cluster/volumes/project-mounts.ts";
import { devicePathsOf, wantedDevices } from "../store/queries/wanted-devices.ts";
import type { Snapshot } from "../store/store.ts";

/**
 * Whether a ready node has yet to report on the task's devices, which takes one round trip. Without this wait, the first
 * node to answer would get all tasks.
 */
export function awaitsDeviceReports(task: Task, snapshot: Snapshot): boolean {
  const { spec, nodeID } = task;
  const paths = [...devicePathsOf(spec), ...pathsSoughtBy(task)].filter((path) =>
    wantedDevices(snapshot).includes(path),
  );
  if (paths.length === 0) return false;
  return snapshot
    .list("node")
    .filter((node) => (nodeID ?? node.id) === node.id && nodeStateOf(node).kind === "ready")
    .some((node) => paths.some((path) => node.description?.devices?.[path] === undefined));
}

/** The paths that the task needs on its node. A global service's task has its node, and creates its paths there. */
export function pathsSoughtBy(task: Task): readonly string[] {
  const { slot, serviceAnnotations, spec } = asReplica(task);
  return slot === undefined
    ? []
    : soughtPathsOf(serviceAnnotations.labels, spec.containerSpec.mounts);
}

/**
 * Whether a task is to write the path. A writer that may wait for a reader does not count. It goes to the node that has
 * the path by then.
 */
export function hasWriter(snapshot: Snapshot, path: string): boolean {
  const readsWritten = (task: Task) =>
    pathsSoughtBy(task).some((read) => writersOf(snapshot, read).length > 0);
  return writersOf(snapshot, path).some((task) => task.nodeID !== undefined || !readsWritten(task));
}

function writersOf(snapshot: Snapshot, path: string): readonly Task[] {
  const writes = (mount: Mount) => mount.source === path && isWritable(mount);
  return snapshot
    .list("service")
    .filter(({ spec }) => spec?.taskTemplate?.containerSpec?.mounts?.some(writes))
    .flatMap(({ id }) => snapshot.tasksOfService(id))
    .filter((task) => isWanted(task) && !hasEnded(task) && !isDeferred(task));
}
