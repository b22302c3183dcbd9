/** Keeps a task waiting while its twin (`twin-tasks.ts`) writes the same files on its node. Pure. */

import { onceForEach } from "../../../base/data/memo.ts";
import { meetsExpressions } from "../../../shared/cluster/nodes/constraints.ts";
import {
  isTaskStateAtLeast,
  type Mount,
  type Service,
  type Task,
  type TaskSpec,
} from "../../../shared/cluster/objects.ts";
import { hasEnded, isInPhase } from "../../../shared/cluster/tasks/task-lifecycle.ts";
import { followsVolumes } from "../../../shared/cluster/volumes/local-volumes.ts";
import { commonMountsOf, twinMountOf, usesOf } from "../../../shared/cluster/volumes/twin-tasks.ts";
import type { Snapshot } from "../../store/store.ts";

export interface Twin {
  readonly task: Task;
  readonly mount: Mount;
}

/** Whether the task must not get its order to run. It is placed and prepared first, because the answer depends on its node and its image. */
export function awaitsTwin(snapshot: Snapshot, task: Task): boolean {
  const service = guardedServiceOf(snapshot, task);
  if (service === undefined) return false;
  if (isTaskStateAtLeast(task.status.state, "ready"))
    return twinBefore(snapshot, task) !== undefined;
  return (
    rivalsOf(snapshot, service, task.spec).length > 0 || twinBefore(snapshot, task) !== undefined
  );
}

/**
 * The twin's task that has the volume on this task's node. A task with an order to run keeps the volume. Otherwise the
 * older service gets it, so that a restart or a reboot does not hand it over.
 */
export function twinBefore(snapshot: Snapshot, task: Task): Twin | undefined {
  const service = guardedServiceOf(snapshot, task);
  const node = snapshot.get("node", task.nodeID ?? "");
  if (service === undefined || node === undefined) return undefined;
  // These tasks got their order before the service had a twin, so nothing holds them when they get this node.
  const expected = possibleTwinsOf(snapshot, task.spec)
    .flatMap(({ id }) => snapshot.tasksOfService(id))
    .filter(({ nodeID, desiredState }) => nodeID === undefined && desiredState === "running")
    .filter(({ spec }) => meetsExpressions(spec.placement?.constraints, node));
  for (const other of [...snapshot.tasksOfNode(node.id), ...expected]) {
    const mount = other.serviceID === service.id ? undefined : twinMountOf(task, other);
    if (mount !== undefined && comesFirst(snapshot, other, task, service))
      return { task: other, mount };
  }
  return undefined;
}

/**
 * Records the possible twins that run beside the service on a volume. They continue to share it, also after both have
 * stopped, or after an update has given them the same settings.
 */
export function sharingStep(snapshot: Snapshot, service: Service): Service {
  const rivals = rivalsOf(snapshot, service, service.spec.taskTemplate);
  const beside = rivals.length === 0 ? undefined : servicesBeside(snapshot, service);
  const added = rivals.filter(({ id }) => beside?.has(id));
  if (added.length === 0) return service;
  const kept = (service.sharesVolumeWith ?? []).filter((id) => snapshot.get("service", id));
  return { ...service, sharesVolumeWith: [...kept, ...added.map(({ id }) => id)] };
}

/** The services with the same image repository, command and writable mount. The result includes the spec's own service. */
export function possibleTwinsOf(snapshot: Snapshot, spec: TaskSpec): readonly Service[] {
  const found = usesOf(spec).flatMap(({ key }) => byUse(snapshot.list("service")).get(key) ?? []);
  return [...new Set(found.map(({ service }) => service))];
}

function rivalsOf(snapshot: Snapshot, service: Service, spec: TaskSpec): readonly Service[] {
  return possibleTwinsOf(snapshot, spec).filter(
    (other) => other.id !== service.id && !isSharing(service, other),
  );
}

/** A cache may have any number of writers. */
function guardedServiceOf(snapshot: Snapshot, task: Task): Service | undefined {
  if (usesOf(task.spec).length === 0) return undefined;
  const service = snapshot.get("service", task.serviceID);
  return service && followsVolumes(service.spec.labels) ? service : undefined;
}

function comesFirst(snapshot: Snapshot, other: Task, own: Task, service: Service): boolean {
  const twin = snapshot.get("service", other.serviceID);
  if (twin === undefined) return !hasEnded(other);
  if (isSharing(service, twin)) return false;
  if (other.desiredState === "ready" && !hasStarted(other))
    return !hasStarted(own) && isOlder(twin, service);
  // A task that has just failed is about to get a successor.
  return !hasEnded(other) || (isInPhase(other, "exited") && other.jobIteration === undefined);
}

/** A store from a snapshot may lack the order on which the task has started. */
function hasStarted({ status }: Task): boolean {
  return isTaskStateAtLeast(status.state, "starting");
}

function isOlder(one: Service, other: Service): boolean {
  return one.createdAt === other.createdAt ? one.id < other.id : one.createdAt < other.createdAt;
}

function isSharing(one: Service, other: Service): boolean {
  return Boolean(
    one.sharesVolumeWith?.includes(other.id) || other.sharesVolumeWith?.includes(one.id),
  );
}

function servicesBeside(snapshot: Snapshot, { id }: Service): ReadonlySet<string> {
  const runs = (task: Task) => task.desiredState === "running" && isInPhase(task, "running");
  const neighboursOf = (task: Task) =>
    snapshot
      .tasksOfNode(task.nodeID ?? "")
      .filter((other) => runs(other) && commonMountsOf(task, other).length > 0);
  const neighbours = snapshot.tasksOfService(id).filter(runs).flatMap(neighboursOf);
  return new Set(neighbours.map(({ serviceID }) => serviceID));
}

const byUse = onceForEach((services: readonly Service[]) =>
  Map.groupBy(
    services.flatMap((service) =>
      usesOf(service.spec?.taskTemplate).map(({ key }) => ({ key, service })),
    ),
    ({ key }) => key,
  ),
);
