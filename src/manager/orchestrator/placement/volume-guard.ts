/**
 * Keeps a task from starting on a volume or a host's directory while a stopping task of its service, or of a twin, still
 * writes to it. After `docker stack rm`, that is a task of the removed service with the same name.
 */

import { onceForEach } from "../../../base/data/memo.ts";
import { canonicalHostPath } from "../../../base/disk/host-path.ts";
import { presenceIn, presenceOf } from "../../../shared/cluster/nodes/node-state.ts";
import { isTaskStateAtLeast, type Task } from "../../../shared/cluster/objects.ts";
import { isStopFirst } from "../../../shared/cluster/services/update-config.ts";
import {
  holdsSharedFiles,
  isShared,
  isWritable,
  keepsData,
} from "../../../shared/cluster/tasks/failover.ts";
import { hasEnded, phaseOf } from "../../../shared/cluster/tasks/task-lifecycle.ts";
import {
  followedVolumesOf,
  followsVolumes,
  sourceOf,
} from "../../../shared/cluster/volumes/local-volumes.ts";
import {
  isDeclared,
  isSameProgram,
  writtenMountsOf,
} from "../../../shared/cluster/volumes/twin-tasks.ts";
import type { Snapshot } from "../../store/store.ts";
import type { ServiceContext } from "../service-context.ts";
import { hasWaitedForStop } from "../slots/starts.ts";
import { isOnSharedStorage, nameOf } from "./databases.ts";
import { oneOffWritersBefore } from "./one-off-writers.ts";
import { awaitsTwin } from "./twins.ts";

/** A mount's data, and the node to which it belongs. */
interface Storage {
  readonly source: string;
  readonly isWritten: boolean;
  readonly isShared: boolean;
  /** The node that has the data. Undefined if all nodes reach it, or if the task has no node yet. */
  readonly nodeID: string | undefined;
}

export interface StoppingWriter {
  readonly task: Task;
  readonly source: string;
}

/** Takes back the starts that a plan has ordered too early. The tasks are prepared meanwhile. */
export function guardStep(
  context: ServiceContext,
  snapshot: Snapshot,
  changed: readonly Task[],
): readonly Task[] {
  return changed.flatMap((task) => {
    // A move on trial has no second chance to start.
    if (task.desiredState !== "running" || task.orchestration?.onTrialFor !== undefined)
      return task;
    if (task.spec.containerSpec.mounts === undefined) return task;
    if (snapshot.get("task", task.id)?.desiredState === "running") return task;
    const writers = stoppingWritersBefore(snapshot, task);
    const mustWait =
      writers.some((writer) => !hasWaitedForWriter(context, task, writer.task)) ||
      sharedDatabasesBefore(snapshot, task).length > 0 ||
      mayMeetOriginal(context, snapshot, task) ||
      awaitsImage(context, task) ||
      awaitsTwin(snapshot, task) ||
      oneOffWritersBefore(snapshot, task).length > 0;
    return mustWait ? { ...task, desiredState: "ready" } : task;
  });
}

/**
 * Whether the task has to wait for its node's report about its image. Only a prepared task shows whether its image makes
 * it a database, and whether its node shares the files with another.
 */
function awaitsImage({ snapshot, service }: ServiceContext, task: Task): boolean {
  const mayOverlap = task.slot === undefined && service.isDatabase === true;
  if (isStopFirst(service) && !mayOverlap) return false;
  if (isTaskStateAtLeast(task.status.state, "ready") || task.jobIteration !== undefined)
    return false;
  if (writtenMountsOf(task.spec).length === 0 || !followsVolumes(service.spec.labels)) return false;
  return snapshot.tasksOfService(service.id).some((old) => old.id !== task.id && !hasEnded(old));
}

/** Whether a replacement may still be given to the absent node, on which the slot's old task may run. */
function mayMeetOriginal({ nodes }: ServiceContext, snapshot: Snapshot, task: Task): boolean {
  if (task.nodeID !== undefined || task.orchestration?.origin !== "move") return false;
  if (!followedVolumesOf(task).some(({ isWritten }) => isWritten)) return false;
  return snapshot
    .tasksOfService(task.serviceID)
    .some((old) => old.slot === task.slot && !hasEnded(old) && presenceIn(nodes, old) === "absent");
}

/** Whether the task has waited long enough for a stopping writer. Only the time counts in which the task could have started. */
function hasWaitedForWriter(context: ServiceContext, task: Task, other: Task): boolean {
  if (
    !isTaskStateAtLeast(task.status.state, "assigned") ||
    presenceIn(context.nodes, task) === "absent"
  )
    return false;
  return hasWaitedForStop(context, task, other);
}

/**
 * The stopping tasks that the task has to wait for. Without a node, it counts those of all nodes. A reader damages
 * nothing, so it does not wait.
 */
export function stoppingWritersBefore(snapshot: Snapshot, task: Task): readonly StoppingWriter[] {
  return storagesOf(task).flatMap((storage) => {
    if (!storage.isWritten) return [];
    const writers = snapshot
      .list("node")
      .filter(({ id }) => (storage.nodeID ?? id) === id)
      .flatMap((node) =>
        // An absent node may return with its writer and take the task. Shared storage has the wait of a failover.
        stoppingAmong(snapshot.tasksOfNode(node.id)).filter(
          (other) => !storage.isShared || presenceOf(other, node) === "present",
        ),
      )
      .filter((other) => writesTo(other, storage) && isSameProgram(task, other));
    if (writers.length === 0 || sharesAlready(snapshot, task, storage)) return [];
    return writers.map((other) => ({ task: other, source: storage.source }));
  });
}

/** The stopping databases with the task's shared storage, also on absent nodes. `slots/starts.ts` orders the tasks of one slot. */
export function sharedDatabasesBefore(snapshot: Snapshot, task: Task): readonly StoppingWriter[] {
  const written = writtenMountsOf(task.spec).map((mount) => nameOf(task, mount));
  return snapshot
    .list("node")
    .flatMap((node) =>
      stoppingAmong(snapshot.tasksOfNode(node.id)).filter((other) => holdsSharedFiles(other, node)),
    )
    .filter((other) => other.serviceID !== task.serviceID || task.slot === undefined)
    .filter((other) => isSameProgram(task, other))
    .flatMap((other) =>
      writtenMountsOf(other.spec)
        .filter((mount) => isDeclared(other, mount) && isOnSharedStorage(snapshot, other, mount))
        .map((mount) => ({ task: other, source: nameOf(other, mount) })),
    )
    .filter(({ source }) => written.includes(source));
}

function writesTo(task: Task, storage: Storage): boolean {
  return storagesOf(task).some((it) => it.isWritten && isSameStorage(it, storage));
}

/**
 * Whether the task's service has run on the storage beside its other users. They then share it by design, and one's slow
 * stop must not keep the other down. `slots/starts.ts` makes the tasks of one slot follow each other.
 */
function sharesAlready(snapshot: Snapshot, task: Task, storage: Storage): boolean {
  if (task.jobIteration !== undefined || task.nodeID === undefined) return false;
  const hasRun = ({ status, desiredState }: Task) =>
    desiredState !== "remove" &&
    (status.state === "running" || status.containerStatus?.exitCode !== undefined);
  return snapshot
    .tasksOfService(task.serviceID)
    .some((own) => hasRun(own) && storagesOf(own).some((it) => isSameStorage(it, storage)));
}

export function isStoppingWriter(task: Task): boolean {
  return phaseOf(task) === "stopping" && hasMounts(task) && keepsData(task.spec);
}

/** Whether the task may be waiting for a stopping writer. */
export function mayAwaitWriter(task: Task): boolean {
  return task.desiredState === "ready" && hasMounts(task);
}

/** Whether the task has mounts. A damaged task may lack its container. */
function hasMounts({ spec }: Task): boolean {
  return spec?.containerSpec?.mounts !== undefined;
}

const stoppingAmong = onceForEach((tasks: readonly Task[]) => tasks.filter(isStoppingWriter));

/**
 * The storages that the task can share with other tasks. Cluster volumes have their own access modes, and anonymous ones
 * have one user.
 */
const storagesOf = onceForEach((task: Task): readonly Storage[] =>
  (task.spec.containerSpec.mounts ?? [])
    .filter(({ type, source = "" }) => (type === "volume" || type === "bind") && source !== "")
    .map((mount) => ({
      source:
        mount.type === "bind" ? canonicalHostPath(sourceOf(task, mount)) : sourceOf(task, mount),
      isWritten: isWritable(mount),
      isShared: isShared(mount),
      nodeID: isShared(mount) ? undefined : task.nodeID,
    })),
);

function isSameStorage(a: Storage, b: Storage): boolean {
  return a.source === b.source && (a.nodeID ?? b.nodeID) === (b.nodeID ?? a.nodeID);
}
