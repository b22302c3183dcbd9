/** Decides whether a service's last deploy is over, for `weft why --wait`. Pure. */

import { onceForEach } from "../../base/data/memo.ts";
import { nodeStateOf } from "../../shared/cluster/nodes/node-state.ts";
import { isUnderWay, isUnfinished, type Service, type Task } from "../../shared/cluster/objects.ts";
import { canaryWaitOf } from "../../shared/cluster/services/canary.ts";
import { isWanted } from "../../shared/cluster/tasks/task-lifecycle.ts";
import { takesGlobalTask } from "../orchestrator/placement/global.ts";
import { isDirty, isHeldPrepared, type ServiceOnNodes } from "../orchestrator/service-context.ts";
import { restartsOfTask } from "../orchestrator/slots/restart-counts.ts";
import { isEndedByPolicy } from "../orchestrator/slots/restart-policy.ts";
import { isCanary } from "../orchestrator/slots/slots.ts";
import { hasFailed } from "../orchestrator/slots/task-end.ts";
import { isProvenByCheck, monitorMsOf } from "../orchestrator/updates/proof.ts";
import { isOutdated } from "../orchestrator/updates/turns.ts";
import { restoreHolding } from "../store/records/snapshot-records.ts";
import type { Snapshot } from "../store/store.ts";
import type { DeployState } from "./cause.ts";
import type { Diagnosis } from "./diagnosis.ts";
import { progressOf } from "./progress.ts";
import { rollbackOf } from "./services/update-causes.ts";
import { isGlobal, nodeOf, type Subject, subjectOf } from "./subject.ts";
import { waitedMs } from "./tasks/task-waits.ts";

/**
 * Each write of a service resets its update's status. The status therefore belongs to the last deploy, however long ago
 * that has ended.
 *
 * - `failed`: only a user can help. The update is paused or rolled back, or the restart policy has given up. Or a
 *   problem remains that time does not solve, and the tasks run as they were deployed or cannot start.
 * - `done`: the service runs as it was deployed, and has no problem.
 * - `pending`: anything else. A problem may pass, as that of a program that starts before its database.
 */
export function deployStateOf(
  snapshot: Snapshot,
  service: Service,
  { causes }: Pick<Diagnosis, "causes">,
  nowMs: number,
): DeployState {
  const { updateStatus, jobStatus } = service;
  if (causes.some(({ kind }) => kind === "unplannable")) return "pending";
  // A restore keeps the service without tasks, which shows nothing about its version.
  if (restoreHolding(snapshot, service) !== undefined)
    return causes.some(({ kind, isLasting }) => kind === "snapshot" && isLasting)
      ? "failed"
      : "pending";
  // A deploy starts no run of a scheduled job, so a failed run must not fail the deploy that repairs it.
  if (jobStatus?.schedule !== undefined && !jobStatus.schedule.isForced) return "done";
  if (jobStatus?.isSkipped) return "done";
  const isRejected = isUnfinished(updateStatus) || rollbackOf(service) === "automatic";
  if (isRejected && !isUnderWay(updateStatus)) return "failed";
  const state = stateOfTasks(subjectOf(snapshot, service, nowMs));
  const lasting = causes.filter(({ isLasting }) => isLasting);
  if (lasting.some(({ kind }) => kind === "cannot-start")) return "failed";
  if (state !== "done" || causes.length === 0) return state;
  return lasting.length > 0 ? "failed" : "pending";
}

function stateOfTasks(subject: Subject): DeployState {
  const { service, slots, running } = subject;
  const { condition, job } = progressOf(subject);
  const doneIf = (isDone: boolean) => (isDone && !hasSurplus(subject) ? "done" : "pending");
  if (condition === "held" || condition === "stopped")
    return doneIf(running.length === 0 || isHeldPrepared(service));
  if (job !== undefined) {
    if (job.failed > 0) return "failed";
    return doneIf(job.completed >= job.total && (job.total > 0 || !hasVacancy(subject)));
  }
  const context = contextOf(subject);
  const isProven = (task: Task) => hasOutlivedMonitoring(subject, task);
  if (canaryWaitOf(service) !== undefined)
    return doneIf(
      running.some((task) => isCanary(task) && !isDirty(context, task) && isProven(task)),
    );
  // An update has no status until the orchestrator has begun it.
  if (condition === "updating" || slots.some((slot) => isOutdated(context, slot))) return "pending";
  if (hasSurplus(subject)) return "pending";
  if (slots.some((slot) => isEndedByPolicy(slot, service) && hasFailed(slot.tasks.at(-1) as Task)))
    return "failed";
  const isMonitored = service.updateStatus !== undefined || running.every(isProven);
  return doneIf(condition !== "starting" && !hasVacancy(subject) && isMonitored);
}

/**
 * Whether the task has run for the monitoring time. No update monitors the tasks of a first deploy. A task that follows a
 * failure has a cause until it has recovered.
 */
function hasOutlivedMonitoring(subject: Subject, task: Task): boolean {
  const { service, nowMs } = subject;
  // A node without a session cannot report the failure of a new task.
  if (task.specVersion.index === service.specVersion.index && !isReported(subject, task))
    return false;
  if (isProvenByCheck(service, task)) return true;
  return restartsOfTask(task) > 0 || waitedMs(task, nowMs) >= monitorMsOf(service, task);
}

/** Whether a global service lacks its first task on some node. */
function hasVacancy(subject: Subject): boolean {
  if (!isGlobal(subject.service)) return false;
  const context = contextOf(subject);
  const taken = new Set(subject.slots.map(({ tasks }) => tasks[0]?.nodeID));
  return subject.snapshot
    .list("node")
    .some((node) => takesGlobalTask(context, node) && !taken.has(node.id));
}

/** Whether tasks still have to stop. */
function hasSurplus(subject: Subject): boolean {
  const { snapshot, service, slots } = subject;
  const isStopping = (task: Task) =>
    !isWanted(task) && task.status.state === "running" && isReported(subject, task);
  return (
    slots.length > (service.spec.mode.replicated?.replicas ?? slots.length) ||
    snapshot.tasksOfService(service.id).some(isStopping)
  );
}

function isReported({ snapshot }: Subject, task: Task): boolean {
  return nodeStateOf(nodeOf(snapshot, task)).kind === "ready";
}

function contextOf({ snapshot, service }: Subject): ServiceOnNodes {
  return { service, nodes: nodesByID(snapshot) };
}

const nodesByID = onceForEach(
  (snapshot: Snapshot) => new Map(snapshot.list("node").map((node) => [node.id, node])),
);
