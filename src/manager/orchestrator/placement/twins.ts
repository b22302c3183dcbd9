/**
 * Keeps one program from running twice on a local volume, as after a service is renamed in its stack file. Two services
 * are _twins_ if they have the same image repository, command, environment and writable mount. Pure.
 */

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
import {
  isLocalVolume,
  sourceOf,
  writtenVolumesOf,
} from "../../../shared/cluster/volumes/local-volumes.ts";
import { repositoryOf } from "../../../shared/docker/image-names.ts";
import { staysWithVolumes } from "../../local-volumes/volume-policy.ts";
import type { Snapshot } from "../../store/store.ts";

export interface Twin {
  readonly task: Task;
  readonly volume: string;
}

/** Whether the task must not get its order to run. It is placed and prepared first, because the answer depends on its node. */
export function awaitsTwin(snapshot: Snapshot, task: Task): boolean {
  const service = guardedServiceOf(snapshot, task);
  if (service === undefined) return false;
  if (isTaskStateAtLeast(task.status.state, "ready"))
    return twinBefore(snapshot, task) !== undefined;
  const isRival = (other: Service) => other.id !== service.id && !isSharing(service, other);
  return (
    twinServicesOf(snapshot, task.spec).some(isRival) || twinBefore(snapshot, task) !== undefined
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
  const expected = twinServicesOf(snapshot, task.spec)
    .flatMap(({ id }) => snapshot.tasksOfService(id))
    .filter(({ nodeID, desiredState }) => nodeID === undefined && desiredState === "running")
    .filter(({ spec }) => meetsExpressions(spec.placement?.constraints, node));
  for (const other of [...snapshot.tasksOfNode(node.id), ...expected]) {
    const volume = other.serviceID === service.id ? undefined : twinVolumeOf(task, other);
    if (volume !== undefined && comesFirst(snapshot, other, task, service))
      return { task: other, volume };
  }
  return undefined;
}

/** Records the twins that run beside the service on a volume. They continue to share it, also after both have stopped. */
export function sharingStep(snapshot: Snapshot, service: Service): Service {
  const added = twinServicesOf(snapshot, service.spec.taskTemplate)
    .filter((other) => other.id !== service.id && !isSharing(service, other))
    .filter((other) => runTogether(snapshot, service, other));
  if (added.length === 0) return service;
  const kept = (service.sharesVolumeWith ?? []).filter((id) => snapshot.get("service", id));
  return { ...service, sharesVolumeWith: [...kept, ...added.map(({ id }) => id)] };
}

/** The services that run this program on one of its volumes. The result includes the spec's own service. */
export function twinServicesOf(snapshot: Snapshot, spec: TaskSpec): readonly Service[] {
  const found = usesOf(spec).flatMap(({ key }) => byUse(snapshot.list("service")).get(key) ?? []);
  return [...new Set(found.map(({ service }) => service))];
}

function guardedServiceOf(snapshot: Snapshot, task: Task): Service | undefined {
  if (usesOf(task.spec).length === 0) return undefined;
  const service = snapshot.get("service", task.serviceID);
  return service && staysWithVolumes(snapshot, service.spec.labels) ? service : undefined;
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

function runTogether(snapshot: Snapshot, one: Service, other: Service): boolean {
  const copiesOf = ({ id }: Service) =>
    snapshot
      .tasksOfService(id)
      .filter((task) => task.desiredState === "running" && isInPhase(task, "running"))
      .flatMap((task) => writtenVolumesOf(task).map((volume) => `${task.nodeID} ${volume}`));
  return !new Set(copiesOf(one)).isDisjointFrom(new Set(copiesOf(other)));
}

function twinVolumeOf(task: Task, other: Task): string | undefined {
  const common = usesOf(task.spec).find(
    ({ key, mount }) =>
      usesOf(other.spec).some((use) => use.key === key) &&
      sourceOf(task, mount) === sourceOf(other, mount),
  );
  return common && sourceOf(task, common.mount);
}

/** A writable mount of a local volume. Twins have the same key. */
interface Use {
  readonly key: string;
  readonly mount: Mount;
}

/** A damaged object may lack its spec or its container. */
function usesOf(spec: TaskSpec | undefined): readonly Use[] {
  return spec?.containerSpec?.mounts === undefined ? [] : usesIn(spec);
}

const usesIn = onceForEach(({ containerSpec }: TaskSpec): readonly Use[] => {
  const { image, command = [], args = [], env = [], mounts = [] } = containerSpec;
  const program = [repositoryOf(image), [...command, ...args], env.toSorted()];
  return mounts
    .filter((mount) => isLocalVolume(mount) && mount.readOnly !== true)
    .map((mount) => {
      const place = [mount.source, mount.volumeOptions?.subpath, mount.target];
      return { key: JSON.stringify([program, place]), mount };
    });
});

const byUse = onceForEach((services: readonly Service[]) =>
  Map.groupBy(
    services.flatMap((service) =>
      usesOf(service.spec?.taskTemplate).map(({ key }) => ({ key, service })),
    ),
    ({ key }) => key,
  ),
);
