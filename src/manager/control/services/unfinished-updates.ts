/** Decides what a user's write does to an update that is not finished (docs/internals/decisions/0017). Pure. */

import { defined } from "../../../base/data/defined.ts";
import { LABELS } from "../../../shared/cluster/labels/label-table.ts";
import {
  isJob,
  isUnderWay,
  isUnfinished,
  type Service,
  type ServiceSpec,
  type Task,
} from "../../../shared/cluster/objects.ts";
import { httpRoutesOf } from "../../../shared/cluster/routes/http-labels.ts";
import { sameValue } from "../../../shared/cluster/same-value.ts";
import { canaryWaitOf } from "../../../shared/cluster/services/canary.ts";
import { isSameTemplate, isTaskDirty } from "../../../shared/cluster/tasks/task-dirty.ts";
import { isWanted } from "../../../shared/cluster/tasks/task-lifecycle.ts";
import { slotsOf } from "../../orchestrator/slots/slots.ts";
import { isSteady, recordedProofOf, worksEverywhere } from "../../orchestrator/updates/proof.ts";
import { updateInProgress } from "../../orchestrator/updates/update-status.ts";
import type { Snapshot } from "../../store/store.ts";
import { hasSamePorts, withCanary } from "./canary-writes.ts";

/**
 * The service after a user's write.
 *
 * `written` is the service as in Docker, where each write begins an update and makes the replaced spec the previous one.
 * During an unfinished update, these rules apply instead:
 *
 * 1. A write that needs no other tasks continues the update. It also resumes a paused update, unless it only scales.
 * 2. A version that has never run does not become the previous one.
 * 3. Neither does an unproven version, if a rollback to it could do harm: see `isSkipped`.
 */
export function afterWrite(
  snapshot: Snapshot,
  before: Service,
  written: Service,
  now: string,
): Service {
  const isPaused = isUnfinished(before.updateStatus) && !isUnderWay(before.updateStatus);
  const hasCanary = canaryWaitOf(before) !== undefined;
  if (isJob(before.spec) || !(isPaused || isBeingUpdated(snapshot, before)))
    return withCanary(snapshot, before, written);
  const continues =
    isPaused || hasCanary
      ? isScaled(before.spec, written.spec)
      : needsSameTasks(before.spec, written.spec);
  if (continues) return continued(before, written);
  if (!hasCanary && worksEverywhere(snapshot, before, Date.parse(now)))
    return withCanary(snapshot, before, written);
  const skips = hasNeverRun(snapshot, before, now) || isSkipped(before, written.spec);
  const target = skips ? withPreviousOf(before, written) : written;
  const service = withCanary(snapshot, before, target);
  // The version has to be judged even if all slots have it already, so that none is outdated.
  const hasTasks = slotsOf(snapshot.tasksOfService(before.id)).length > 0;
  return hasTasks && !hasCanary ? { ...service, updateStatus: updateInProgress(now) } : service;
}

/** Whether an unfinished update has brought a version of which no task works, or has worked. One that ignores failures judges no version. */
export function hasNeverRun(snapshot: Snapshot, service: Service, now: string): boolean {
  const isOpen = service.updateStatus?.state === "paused" || isBeingUpdated(snapshot, service);
  if (isJob(service.spec) || !isOpen || service.spec.updateConfig?.failureAction === "continue")
    return false;
  const hasRun = (task: Task) =>
    !isTaskDirty(service, task, snapshot.get("node", task.nodeID ?? "")) &&
    (isSteady(service, task, Date.parse(now)) ||
      recordedProofOf(service, [task])?.kind === "passed");
  return !snapshot.tasksOfService(service.id).some(hasRun);
}

/**
 * Whether a rollback has to skip the unproven version that `next` replaces. That holds if the version has failed or is
 * repeated, or if Weft would return to it by itself. Otherwise a rollback undoes one deploy, as scripts expect.
 */
function isSkipped(before: Service, next: ServiceSpec): boolean {
  const { state, failedTasks } = before.updateStatus ?? {};
  // After a rollback, the previous spec is the one that the user has rejected.
  if (state === "rollback_paused") return false;
  if (
    state === "paused" ||
    failedTasks !== undefined ||
    isSameTemplate(before.spec.taskTemplate, next.taskTemplate)
  )
    return true;
  const hasCanary =
    canaryWaitOf(before) !== undefined || LABELS.canary.of(next.labels) !== undefined;
  return hasCanary || next.updateConfig?.failureAction === "rollback";
}

/** Whether an update is running or about to start. */
export function isBeingUpdated(snapshot: Snapshot, service: Service): boolean {
  if (canaryWaitOf(service) !== undefined) return true;
  if (service.updateStatus !== undefined) return service.updateStatus.state === "updating";
  const nodeOf = ({ nodeID }: Task) => snapshot.get("node", nodeID ?? "");
  const tasks = snapshot.tasksOfService(service.id);
  return tasks.some((task) => isWanted(task) && isTaskDirty(service, task, nodeOf(task)));
}

/** Whether only the number of replicas changes. */
function isScaled(before: ServiceSpec, after: ServiceSpec): boolean {
  return !sameValue(before.mode, after.mode) && sameValue({ ...before, mode: after.mode }, after);
}

function needsSameTasks(before: ServiceSpec, after: ServiceSpec): boolean {
  const hasRoutes = (spec: ServiceSpec) => httpRoutesOf(spec).length > 0;
  return (
    isSameTemplate(before.taskTemplate, after.taskTemplate) &&
    hasSamePorts(before, after) &&
    hasRoutes(before) === hasRoutes(after)
  );
}

/**
 * The service after a write that continues its update. The update keeps its pace and its count of failures. A rollback
 * keeps a new number of replicas.
 */
function continued(before: Service, { spec, registryAuth }: Service): Service {
  const scaled = sameValue(before.spec.mode, spec.mode) ? undefined : { mode: spec.mode };
  const previousSpec =
    before.previousSpec && withHoldOf(spec, { ...before.previousSpec, ...scaled });
  return { ...before, spec, ...defined({ registryAuth, previousSpec }) };
}

/** The previous spec without a hold that the user has lifted during the update. A rollback must not bring it back. */
function withHoldOf(spec: ServiceSpec, previous: ServiceSpec): ServiceSpec {
  if (LABELS.hold.of(spec.labels) !== "false" || LABELS.hold.of(previous.labels) === "false")
    return previous;
  const others = Object.entries(previous.labels).filter(([key]) => key !== LABELS.hold.name);
  return { ...previous, labels: Object.fromEntries(others) };
}

function withPreviousOf(
  { previousSpec, previousRegistryAuth }: Service,
  written: Service,
): Service {
  if (previousSpec === undefined) return written;
  const { previousRegistryAuth: _unproven, ...rest } = written;
  return {
    ...rest,
    previousSpec: withHoldOf(written.spec, previousSpec),
    ...defined({ previousRegistryAuth }),
  };
}
