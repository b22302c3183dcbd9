/** Decides whether the services that `weft.after` names are ready. Pure. */
import { onceForEach } from "../../../base/data/memo.ts";
import { LABELS } from "../../../shared/cluster/labels/label-table.ts";
import { canHostTasks, presenceOf } from "../../../shared/cluster/nodes/node-state.ts";
import {
  isJob,
  type Service,
  type ServiceSpec,
  type Task,
} from "../../../shared/cluster/objects.ts";
import { fullNames, serviceMeant } from "../../../shared/cluster/services/start-order.ts";
import { isTaskDirty } from "../../../shared/cluster/tasks/task-dirty.ts";
import { isDeferred, isHealthy, isWanted } from "../../../shared/cluster/tasks/task-lifecycle.ts";
import type { Snapshot } from "../../store/store.ts";
import { isEndedByPolicy } from "../slots/restart-policy.ts";
import { type Slot, slotsOf } from "../slots/slots.ts";

/** A service that is not ready for those that start after it. */
export type Unmet =
  | { readonly kind: "missing"; readonly name: string }
  | { readonly kind: "not-running" | "incomplete" | "failed"; readonly service: Service };

export function unmetDependencies(snapshot: Snapshot, spec: ServiceSpec): readonly Unmet[] {
  return LABELS.after.of(spec.labels).flatMap((name): Unmet | readonly Unmet[] => {
    const service = serviceMeant(snapshot.list("service"), spec, name);
    if (service === undefined) return { kind: "missing", name };
    const kind = stateOf(snapshot, service);
    return kind === "ready" ? [] : { kind, service };
  });
}

/** Whether the service cannot become ready, because its restart policy has given up. */
export function hasFailedForGood(snapshot: Snapshot, service: Service): boolean {
  return stateOf(snapshot, service) === "failed";
}

/** The tasks that are deferred, or whose update has not replaced them yet. Undefined if nothing of the service waits. */
export function waitingTasks(snapshot: Snapshot, service: Service) {
  const wanted = snapshot.tasksOfService(service.id).filter(isWanted);
  const deferred = wanted.filter(isDeferred);
  const outdated = wanted.filter((task) => !isOfLatestSpec(snapshot, service, task));
  // The old tasks of a one-shot service have ended.
  const isUpdate =
    service.updateStatus?.state === "updating" && (outdated.length > 0 || wanted.length === 0);
  if (isUpdate) return { isUpdate, tasks: [...deferred, ...outdated] };
  return deferred.length === 0 ? undefined : { isUpdate, tasks: deferred };
}

/**
 * Whether the service is ready, or why it is not. Only tasks of the present spec count, so that an update follows those of
 * its dependencies.
 */
function stateOf(snapshot: Snapshot, service: Service) {
  if (service.jobStatus?.isSkipped) return "ready";
  const { mode, taskTemplate } = service.spec;
  const nodeOf = ({ nodeID }: Task) => snapshot.get("node", nodeID ?? "");
  const tasks = snapshot
    .tasksOfService(service.id)
    .filter((task) => isOfLatestSpec(snapshot, service, task));
  const mustComplete = isJob(service.spec) || taskTemplate.restartPolicy?.condition === "none";
  const serves = (task: Task) =>
    isWanted(task) && isHealthy(task) && presenceOf(task, nodeOf(task)) === "present";
  if (!mustComplete && tasks.some(serves)) return "ready";

  const isComplete = (slot: Slot) =>
    slot.tasks.at(-1)?.status.state === "complete" &&
    (isJob(service.spec) || isEndedByPolicy(slot, service));
  // A global service owes no task to a node that is away or drained.
  const slots = slotsOf(tasks).filter(
    (slot) =>
      isComplete(slot) || "slot" in slot.slotOrNode || canHostTasks(nodeOf(slot.tasks[0] as Task)),
  );
  const total =
    mode.replicated?.replicas ?? mode.replicatedJob?.totalCompletions ?? Math.max(1, slots.length);
  if (slots.filter(isComplete).length >= total) return "ready";
  if (slots.some((slot) => !isComplete(slot) && isEndedByPolicy(slot, service))) return "failed";
  return mustComplete ? "incomplete" : "not-running";
}

/** Whether the task has the service's present spec. For a job, whether it is of the present iteration. */
export function isOfLatestSpec(snapshot: Snapshot, service: Service, task: Task): boolean {
  if (service.jobStatus !== undefined) return task.jobIteration === service.jobStatus.jobIteration;
  return !isTaskDirty(service, task, snapshot.get("node", task.nodeID ?? ""));
}

/** For each full name, the services whose label may stand for it. */
const dependentsByName = onceForEach((services: readonly Service[]) =>
  Map.groupBy(
    services.flatMap(({ id, spec }) =>
      // A damaged service has no spec.
      LABELS.after
        .of(spec?.labels)
        .flatMap((name) => fullNames(spec, name).map((full) => ({ id, full }))),
    ),
    ({ full }) => full,
  ),
);

/** The services to plan again after a change of this one or of its tasks. */
export function dependentsOf(snapshot: Snapshot, serviceID: string): readonly string[] {
  const dependents = dependentsByName(snapshot.list("service"));
  if (dependents.size === 0) return [];
  const name = snapshot.get("service", serviceID)?.spec?.name ?? "";
  return dependents.get(name.toLowerCase())?.map(({ id }) => id) ?? [];
}
