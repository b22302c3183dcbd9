/**
 * Keeps the start order of `weft.after`. A deferred task stays pending without reserving anything that its dependencies
 * may need. An update replaces no task meanwhile, so the old ones keep serving.
 */

import { LABELS } from "../../../shared/cluster/labels/label-table.ts";
import type { Service, Task } from "../../../shared/cluster/objects.ts";
import { isScheduled } from "../../../shared/cluster/services/schedule.ts";
import { serviceMeant, stackOf } from "../../../shared/cluster/services/start-order.ts";
import { releaseDefaultsOf } from "../../../shared/cluster/services/update-config.ts";
import { isDeferred, isInPhase, isWanted } from "../../../shared/cluster/tasks/task-lifecycle.ts";
import type { Snapshot } from "../../store/store.ts";
import type { Deadlines } from "../delays.ts";
import { isDirty, isHeldPrepared, type ServiceContext, type Step } from "../service-context.ts";
import { afterEnding } from "../slots/slot-state.ts";
import { slotKeyOf } from "../slots/slots.ts";
import { isOfLatestSpec, unmetDependencies } from "./dependencies.ts";

/** A deployment counts as written when no service of its stack has changed for this long. */
const STACK_QUIET_MS = 5_000;

/** Whether the service's new tasks and its update have to wait. */
export function awaitsDependencies(
  snapshot: Snapshot,
  service: Service,
  deadlines: Deadlines,
): boolean {
  if (LABELS.after.of(service.spec.labels).length === 0) return false;
  // A rollback does not wait, because a failed dependency is a common reason for it.
  if (service.updateStatus?.state === "rollback_started") return false;
  if (unmetDependencies(snapshot, service.spec).length > 0) return true;
  // A release writes all its services at once.
  return releaseDefaultsOf(service) === undefined && mayBeDeploying(snapshot, service, deadlines);
}

/**
 * `docker stack deploy` writes its services one by one in random order, and does not announce its end. A dependency that
 * was written before this service may therefore be that of the previous deployment.
 */
function mayBeDeploying(snapshot: Snapshot, service: Service, deadlines: Deadlines): boolean {
  const { id, spec, specVersion } = service;
  const stack = stackOf(spec);
  const services = snapshot.list("service");
  const isOlder = (name: string) =>
    (serviceMeant(services, spec, name)?.specVersion.index ?? 0) < specVersion.index;
  // A deployment begins no run of a scheduled job.
  if (stack === undefined || isScheduled(spec) || !LABELS.after.of(spec.labels).some(isOlder))
    return false;
  const hasBegun = (task: Task) =>
    isWanted(task) && !isDeferred(task) && isOfLatestSpec(snapshot, service, task);
  if (snapshot.tasksOfService(id).some(hasBegun)) return false;
  const changedMs = services
    .filter((other) => stackOf(other.spec) === stack)
    .reduce((latest, { updatedAt }) => Math.max(latest, Date.parse(updatedAt)), 0);
  return !deadlines.reached(id, changedMs, STACK_QUIET_MS);
}

/** Removes the tasks of an earlier spec that wait for `weft.after` or a hold, so that this spec never starts. */
export const discardStep: Step = (context, tasks) => {
  const isHeld = isHeldPrepared(context.service);
  const waits = (task: Task) =>
    isDeferred(task) || (isHeld && isInPhase(task, "pending", "starting"));
  const outdated = tasks.filter((task) => waits(task) && isDirty(context, task));
  return afterEnding(tasks, { kind: "superseded", tasks: outdated });
};

/** Defers the new tasks of a plan, or releases all. A successor is deferred only if its predecessor was. */
export function deferStep(
  context: ServiceContext,
  before: readonly Task[],
  planned: readonly Task[],
): readonly Task[] {
  if (!context.awaitsDependencies)
    return planned.some(isDeferred) ? planned.map(released) : planned;
  const deferredSlots = new Set(before.filter(isDeferred).map(slotKeyOf));
  return planned.map((task) => {
    const { version, orchestration } = task;
    const isFirst = orchestration?.origin === undefined || deferredSlots.has(slotKeyOf(task));
    if (version.index !== 0 || !isFirst) return task;
    return { ...task, orchestration: { ...orchestration, isDeferred: true } };
  });
}

function released(task: Task): Task {
  if (!isDeferred(task)) return task;
  const { isDeferred: _isDeferred, ...orchestration } = task.orchestration ?? {};
  return { ...task, orchestration };
}
