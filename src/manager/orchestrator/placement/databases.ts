/**
 * Recognizes databases. A _database_ is the only writer of a mount at a path that its image declares as `VOLUME`. It never
 * runs twice, so the orchestrator records the answer on the service and its tasks for all other rules. Pure.
 */

import { defined, present } from "../../../base/data/defined.ts";
import { onceForEach } from "../../../base/data/memo.ts";
import {
  isJob,
  type Mount,
  type Orchestration,
  type Service,
  type Task,
  type TaskSpec,
} from "../../../shared/cluster/objects.ts";
import { sameValue } from "../../../shared/cluster/same-value.ts";
import { isShared } from "../../../shared/cluster/tasks/failover.ts";
import { hasEnded, isWanted, phaseOf } from "../../../shared/cluster/tasks/task-lifecycle.ts";
import {
  followsVolumes,
  isSharedOn,
  sourceOf,
} from "../../../shared/cluster/volumes/local-volumes.ts";
import {
  canonicalSource,
  isReported,
  targetOf,
  writtenMountsOf,
} from "../../../shared/cluster/volumes/twin-tasks.ts";
import type { Snapshot } from "../../store/store.ts";
import type { ServiceContext } from "../service-context.ts";
import { changedTasks, slotKeyOf } from "../slots/slots.ts";

/**
 * 1. Nodes report the image's `VOLUME`s. So a service is no database before its first task is prepared.
 * 2. Replicas that write the same files are no databases. Neither are services that do, such as an app and its cron service.
 * 3. A job and a waiting task of another service do not count as writers. A backup or a twin thus ends no protection.
 * 4. A job is no database, and neither is a cache.
 */
export function isDatabase(snapshot: Snapshot, service: Service): boolean {
  return storageOf(snapshot, service) !== undefined;
}

/** Records what `isStopFirst` reads. An update that has waited for its canary continues without one. */
export function databaseStep(snapshot: Snapshot, service: Service): Service {
  const { declaredMounts, isDatabase: wasDatabase, canary, ...rest } = service;
  const facts = present({
    declaredMounts: declaredMountsOf(snapshot, service),
    isDatabase: isDatabase(snapshot, service),
  });
  if (sameValue(facts, defined({ declaredMounts, isDatabase: wasDatabase }))) return service;
  return { ...rest, ...facts, ...defined({ canary: facts.isDatabase ? undefined : canary }) };
}

/** Each task keeps the answer, because it may outlive its service. */
export function noteDatabase(
  { snapshot, service }: ServiceContext,
  tasks: readonly Task[],
): readonly Task[] {
  const database = service.isDatabase && storageOf(snapshot, service);
  return changedTasks(tasks, (task) => {
    if (task.orchestration?.database === database || phaseOf(task) === "history") return task;
    const { database: _database, ...others } = task.orchestration ?? {};
    return { ...task, orchestration: { ...others, ...defined({ database }) } };
  });
}

/** Whether a node has found the mount's path among the `VOLUME`s of the service's image. */
export function declares({ declaredMounts }: Service, mount: Mount): boolean {
  return declaredMounts?.includes(targetOf(mount)) === true;
}

/** Whether other nodes reach the files of the task's mount. */
export function isOnSharedStorage(snapshot: Snapshot, task: Task, mount: Mount): boolean {
  if (mount.type === "cluster" || isShared(mount)) return true;
  return isSharedOn(snapshot.get("node", task.nodeID ?? ""), nameOf(task, mount));
}

/** The services that write a source of this spec, before templates are expanded. That includes the spec's own service. */
export function servicesWriting(snapshot: Snapshot, spec: TaskSpec): readonly Service[] {
  const found = writtenMountsOf(spec).flatMap(
    (mount) => bySource(snapshot.list("service")).get(canonicalSource(mount)) ?? [],
  );
  return [...new Set(found.map(({ service }) => service))];
}

/** The tasks that have not ended know best. Without their reports, the service's record outlasts them. */
function declaredMountsOf(snapshot: Snapshot, service: Service): readonly string[] {
  const reported = snapshot.tasksOfService(service.id).filter(isReported);
  const current = reported.filter((task) => !hasEnded(task));
  if (current.length === 0 && service.declaredMounts !== undefined) return service.declaredMounts;
  const targets = (current.length === 0 ? reported : current).flatMap(
    ({ status }) => status.findings?.declaredMounts?.targets ?? [],
  );
  return [...new Set(targets)].sort();
}

/** The storage of a database's files. Undefined for other services. */
function storageOf(snapshot: Snapshot, service: Service): Orchestration["database"] {
  const { id, spec } = service;
  if (isJob(spec) || !followsVolumes(spec.labels)) return undefined;
  const declared = declaredMountsOf(snapshot, service);
  if (declared.length === 0) return undefined;
  const tasks = snapshot.tasksOfService(id).filter((task) => phaseOf(task) !== "history");
  const specs = new Set([spec.taskTemplate, ...tasks.map((task) => task.spec)]);
  const mounts = [...specs]
    .flatMap(writtenMountsOf)
    .filter((mount) => declared.includes(targetOf(mount)));
  const others = [...new Set([...specs].flatMap((each) => servicesWriting(snapshot, each)))]
    .filter((other) => other.id !== id && !isJob(other.spec))
    .flatMap((other) => snapshot.tasksOfService(other.id))
    .filter(({ desiredState }) => desiredState === "running");
  const storages = [...new Set(mounts.map(canonicalSource))].flatMap((source) => {
    const own = writesOf(tasks, source);
    // The note stays if the node loses the mount.
    const isOnShare = own.some(
      ({ task, mount }) =>
        task.orchestration?.database === "shared" || isOnSharedStorage(snapshot, task, mount),
    );
    const wanted = own.filter(({ task }) => isWanted(task));
    if (meet(wanted, writesOf(others, source), isOnShare)) return [];
    return isOnShare ? "shared" : "local";
  });
  return storages.length === 0 ? undefined : storages.includes("shared") ? "shared" : "local";
}

interface Write {
  readonly task: Task;
  readonly mount: Mount;
}

function writesOf(tasks: readonly Task[], source: string): readonly Write[] {
  return tasks.flatMap((task) =>
    writtenMountsOf(task.spec)
      .filter((mount) => canonicalSource(mount) === source)
      .map((mount) => ({ task, mount })),
  );
}

/** Whether a replica writes the same files as another replica, or as one of the `others`. */
function meet(own: readonly Write[], others: readonly Write[], isOnShare: boolean): boolean {
  const filesOf = ({ task, mount }: Write) => {
    const isOfNode = !isOnShare || mount.source?.includes(".Node.");
    const node = isOfNode ? (task.nodeID ?? task.id) : "";
    return JSON.stringify([node, nameOf(task, mount), mount.volumeOptions?.subpath]);
  };
  const byFiles = Map.groupBy(own, filesOf);
  const hasTwoSlots = (writes: readonly Write[]) =>
    new Set(writes.map(({ task }) => slotKeyOf(task))).size > 1;
  return (
    [...byFiles.values()].some(hasTwoSlots) || others.some((write) => byFiles.has(filesOf(write)))
  );
}

/** The mount's source for this task, in a form for comparisons. */
export function nameOf(task: Task, mount: Mount): string {
  return canonicalSource({ ...mount, source: sourceOf(task, mount) });
}

const bySource = onceForEach((services: readonly Service[]) =>
  Map.groupBy(
    services.flatMap((service) =>
      writtenMountsOf(service.spec?.taskTemplate).map((mount) => ({ mount, service })),
    ),
    ({ mount }) => canonicalSource(mount),
  ),
);
