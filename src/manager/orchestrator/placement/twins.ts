/** Keeps a task waiting while its twin (`twin-tasks.ts`) writes the same files. Pure. */

import { meetsExpressions } from "../../../shared/cluster/nodes/constraints.ts";
import {
  isTaskStateAtLeast,
  type Mount,
  type Service,
  type Task,
  type TaskSpec,
} from "../../../shared/cluster/objects.ts";
import { stackOf } from "../../../shared/cluster/services/start-order.ts";
import { hasEnded, isInPhase, isWanted } from "../../../shared/cluster/tasks/task-lifecycle.ts";
import { followsVolumes } from "../../../shared/cluster/volumes/local-volumes.ts";
import {
  allowsTwins,
  commonMountsOf,
  isDeclaredByBoth,
  twinMountOf,
  twinMountsOf,
  writtenMountsOf,
} from "../../../shared/cluster/volumes/twin-tasks.ts";
import { releasesOf } from "../../store/records/releases.ts";
import type { Snapshot } from "../../store/store.ts";
import { isOnSharedStorage, servicesWriting } from "./databases.ts";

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
 * The twin's task that has the volume. A task with an order to run keeps the volume. Otherwise the
 * older service gets it, so that a restart or a reboot does not hand it over.
 */
export function twinBefore(snapshot: Snapshot, task: Task): Twin | undefined {
  const service = guardedServiceOf(snapshot, task);
  const node = snapshot.get("node", task.nodeID ?? "");
  if (service === undefined || node === undefined) return undefined;
  const rivals = rivalsOf(snapshot, service, task.spec);
  // These tasks got their order before the service had a twin, so nothing holds them when they get this node.
  const expected = rivals
    .flatMap(({ id }) => snapshot.tasksOfService(id))
    .filter(({ nodeID, desiredState }) => nodeID === undefined && desiredState === "running")
    .filter(({ spec }) => meetsExpressions(spec.placement?.constraints, node));
  const elsewhere = rivals.flatMap((rival) => onSameShare(snapshot, rival, task));
  for (const other of [...snapshot.tasksOfNode(node.id), ...expected, ...elsewhere]) {
    const mount = other.serviceID === service.id ? undefined : twinMountOf(task, other);
    if (mount === undefined || !comesFirst(snapshot, other, task, service)) continue;
    if (isDeclaredByBoth(task, other, mount) || !isOfOneFile(snapshot, service, other))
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
  const added = rivals.filter((rival) => runsBeside(snapshot, service, rival));
  if (added.length === 0) return service;
  const kept = (service.sharesVolumeWith ?? []).filter((id) => snapshot.get("service", id));
  return { ...service, sharesVolumeWith: [...kept, ...added.map(({ id }) => id)] };
}

/** The other services with the same command and writable mount, unless they share it already. */
function rivalsOf(snapshot: Snapshot, service: Service, spec: TaskSpec): readonly Service[] {
  return servicesWriting(snapshot, spec).filter(
    (other) =>
      other.id !== service.id &&
      !isSharing(service, other) &&
      twinMountsOf(spec, other.spec.taskTemplate).length > 0,
  );
}

/** The rival's tasks that would be a database on the same shared storage. Replicas that share a directory do not count. */
function onSameShare(snapshot: Snapshot, { id, spec }: Service, task: Task): readonly Task[] {
  const isAlone = ({ source = "" }: Mount) =>
    spec.mode.replicated?.replicas === 1 || source.includes(".Task.Slot");
  const meets = (other: Task) => (mount: Mount) =>
    isAlone(mount) &&
    isDeclaredByBoth(task, other, mount) &&
    isOnShare(snapshot, [task, other], mount);
  return snapshot
    .tasksOfService(id)
    .filter((other) => isWanted(other) && commonMountsOf(task, other).some(meets(other)));
}

function isOnShare(snapshot: Snapshot, tasks: readonly Task[], mount: Mount): boolean {
  return tasks.some((task) => isOnSharedStorage(snapshot, task, mount));
}

/**
 * Whether one release has both services. The services of a release share their mounts by design. A renamed service and its
 * old self are never in the same one.
 */
function isOfOneFile(snapshot: Snapshot, { spec }: Service, other: Task): boolean {
  const specs = releasesOf(snapshot, stackOf(spec) ?? "").at(-1)?.specs ?? [];
  return [spec, other.serviceAnnotations].every(({ name }) =>
    specs.some((each) => each.name === name),
  );
}

/** The task's service, unless its files are a cache. A cache may have any number of writers. */
function guardedServiceOf(snapshot: Snapshot, task: Task): Service | undefined {
  if (writtenMountsOf(task.spec).length === 0) return undefined;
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

/** Whether the task has started, by its status. A store from a snapshot may lack the order on which the task has started. */
function hasStarted({ status }: Task): boolean {
  return isTaskStateAtLeast(status.state, "starting");
}

function isOlder(one: Service, other: Service): boolean {
  return one.createdAt === other.createdAt ? one.id < other.id : one.createdAt < other.createdAt;
}

function isSharing(one: Service, other: Service): boolean {
  const shares = (service: Service, { id }: Service) =>
    allowsTwins(service.spec) || service.sharesVolumeWith?.includes(id) === true;
  return shares(one, other) || shares(other, one);
}

function runsBeside(snapshot: Snapshot, service: Service, rival: Service): boolean {
  const runningOf = ({ id }: Service) =>
    snapshot
      .tasksOfService(id)
      .filter((task) => task.desiredState === "running" && isInPhase(task, "running"));
  const others = runningOf(rival);
  return runningOf(service).some((task) =>
    others.some((other) =>
      commonMountsOf(task, other).some(
        (mount) => task.nodeID === other.nodeID || isOnShare(snapshot, [task, other], mount),
      ),
    ),
  );
}
