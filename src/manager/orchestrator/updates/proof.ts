/**
 * Judges whether a service's latest version has proven itself. Every task of that version counts, whatever made it. In
 * each slot, the first task that fails early or outlives the monitoring time decides.
 */

import { onceForEach } from "../../../base/data/memo.ts";
import { millisecondsOf } from "../../../base/text/duration.ts";
import { isExpectedBack, presenceOf } from "../../../shared/cluster/nodes/node-state.ts";
import {
  isTerminal,
  isUnderWay,
  isUnfinished,
  type Service,
  type Task,
} from "../../../shared/cluster/objects.ts";
import { isOneShot } from "../../../shared/cluster/services/one-shot.ts";
import { DEFAULT_MONITOR_MS } from "../../../shared/cluster/services/service-defaults.ts";
import { configOf, releaseDefaultsOf } from "../../../shared/cluster/services/update-config.ts";
import { isTaskDirty } from "../../../shared/cluster/tasks/task-dirty.ts";
import { isHealthy, isServing, isWanted } from "../../../shared/cluster/tasks/task-lifecycle.ts";
import type { Snapshot } from "../../store/store.ts";
import { isDirty, type ServiceContext } from "../service-context.ts";
import { dueMsOf, failuresBefore } from "../slots/restart-counts.ts";
import { isEndedByPolicy } from "../slots/restart-policy.ts";
import { isCanary, isOnTrial, type Slot, slotsOf } from "../slots/slots.ts";
import { endOf, isPeriodic } from "../slots/task-end.ts";
import { lacksAwaitedPort } from "./awaited-ports.ts";
import { isRefused } from "./missing-room.ts";

export type Proof =
  /** The slot has no task of the latest version. */
  | { readonly kind: "untried" }
  /** The task does not serve yet. */
  | { readonly kind: "starting"; readonly task: Task }
  /** The task serves, and its monitoring time is not over. */
  | { readonly kind: "monitored"; readonly task: Task }
  | { readonly kind: "passed"; readonly task: Task }
  | { readonly kind: "failed"; readonly task: Task };

const UNTRIED: Proof = { kind: "untried" };

export function proofOf(
  context: ServiceContext,
  { tasks, wanted }: Pick<Slot, "tasks" | "wanted">,
): Proof {
  const { service, nodes, deadlines } = context;
  const recorded = recordedProofOf(service, tasks);
  if (recorded !== undefined) return recorded;
  const latest = wanted.filter((task) => !isDirty(context, task));
  const task = latest.find((each) => isServing(each, nodes) && !lacksAwaitedPort(each));
  if (task === undefined) {
    const coming = latest.at(-1);
    return coming === undefined ? UNTRIED : { kind: "starting", task: coming };
  }
  const { runningAt } = task.orchestration ?? {};
  // The task ran before the update began, as those that a rollback leaves alone.
  if (runningAt === undefined) return { kind: isCanary(task) ? "monitored" : "passed", task };
  const node = nodes.get(task.nodeID ?? "");
  // A node without a session cannot report a failure.
  const hasPassed =
    deadlines.reached(task.id, Date.parse(runningAt), monitorMsOf(service, task)) &&
    !isExpectedBack(node);
  return { kind: hasPassed ? "passed" : "monitored", task };
}

/** The proof by a task that has failed or ended. The task history keeps that task until the update is over. */
export function recordedProofOf(
  service: Service,
  tasks: readonly Task[],
): (Proof & { readonly task: Task }) | undefined {
  for (const task of tasks) {
    // A waiting canary outlives repeated deploys. The canaries that ended before the promotion do not count.
    const counts = isCanary(task)
      ? isWanted(task)
      : task.specVersion.index === service.specVersion.index;
    const kind = counts ? outcomeOf(service, task) : undefined;
    if (kind !== undefined) return { kind, task };
  }
  return undefined;
}

function outcomeOf(service: Service, task: Task): "passed" | "failed" | undefined {
  if (countedFailures(service).has(task.id)) return "failed";
  // An unhealthy task counts before its end, because its stop may take long.
  const { state, unhealthy = false } = task.status;
  if (!isTerminal(state) && !unhealthy) return undefined;
  const { runningAt, wasAway, awaitedPorts } = task.orchestration ?? {};
  // The task has ended with its host, at an unknown time.
  if (wasAway === true) return undefined;
  const lifeMs = runningAt === undefined ? 0 : Date.parse(task.updatedAt) - Date.parse(runningAt);
  const end = endOf(task);
  // Docker's own updates take a worker's early exit for a failure, and a release does not.
  const isInRelease = releaseDefaultsOf(service) !== undefined;
  if ((end === "period" || (end === "exit" && isInRelease)) && !isCanary(task)) return "passed";
  // A task that has never listened proves nothing by a long life, so its successor is judged instead.
  if (lifeMs > monitorMsOf(service, task))
    return awaitedPorts?.lackingSince === undefined ? "passed" : undefined;
  if (end === "stop") return undefined;
  // A failure is counted before its task is replaced. Any other unwanted task has failed while it was stopped.
  return isWanted(task) || !countsFailures(service) ? "failed" : undefined;
}

const countedFailures = onceForEach(
  ({ updateStatus }: Service) => new Set(updateStatus?.failedTasks),
);

export function countsFailures(service: Service): boolean {
  return isUnderWay(service.updateStatus) && configOf(service).failureAction !== "continue";
}

/**
 * The task's monitoring time. An update monitors a task until its next step at least, as Docker does. The delay does not
 * count for a rebalancing, or for finished work.
 */
export function monitorMsOf(service: Service, task: Task): number {
  const { monitor, delay = 0 } = configOf(service);
  const monitorMs = monitor === undefined ? DEFAULT_MONITOR_MS : millisecondsOf(monitor);
  const isDone = task.status.state === "complete" && isOneShot(task);
  return isOnTrial(task) || isDone ? monitorMs : Math.max(monitorMs, millisecondsOf(delay));
}

/**
 * Whether a release need not wait for the end of the task's monitoring time. While the update continues in other slots, a crash
 * in that time still counts.
 */
export function isProvenByCheck(service: Service, { status }: Task): boolean {
  return (
    status.passedCheck === true &&
    releaseDefaultsOf(service) !== undefined &&
    configOf(service).monitor === undefined
  );
}

/** Whether the task has to outlive the monitoring time. A resumed update also monitors the attempts from its pause. */
export function isMonitored(context: ServiceContext, task: Task): boolean {
  const { service, deadlines } = context;
  if (!isUnfinished(service.updateStatus)) return false;
  if (task.specVersion.index === service.specVersion.index) return true;
  return failuresBefore(task, deadlines.nowMs) > 0 && !isDirty(context, task);
}

/** Whether the task serves. After a failure in its slot, it also has to outlive the monitoring time twice. */
export function isSteady(service: Service, task: Task, nowMs: number): boolean {
  if (!isHealthy(task) || lacksAwaitedPort(task)) return false;
  return (
    task.orchestration?.failures === undefined ||
    runMsOf(task, nowMs) >= 2 * monitorMsOf(service, task)
  );
}

function runMsOf(task: Task, nowMs: number): number {
  return nowMs - startMsOf(task);
}

function startMsOf(task: Task): number {
  const { runningAt } = task.orchestration ?? {};
  return runningAt === undefined ? dueMsOf(task) : Date.parse(runningAt);
}

/** Whether the task has run for twice the monitoring time, on a node that could have reported a failure. */
export function hasLasted({ service, nodes, deadlines }: ServiceContext, task: Task): boolean {
  return (
    deadlines.reached(task.id, startMsOf(task), 2 * monitorMsOf(service, task)) &&
    !isExpectedBack(nodes.get(task.nodeID ?? ""))
  );
}

/** Whether the version of a paused update has worked in all slots after all, for twice the monitoring time. */
export function hasRecovered(context: ServiceContext, slots: readonly Slot[]): boolean {
  const { snapshot, service, deadlines } = context;
  return (
    slots.every(({ wanted }) =>
      wanted.filter(isHealthy).every((task) => hasLasted(context, task)),
    ) && worksEverywhere(snapshot, service, deadlines.nowMs)
  );
}

/**
 * Whether each slot with a node runs the latest version, or has completed its work with it. If the user has asked for a longer
 * monitoring time, one task has to have outlived it (docs/internals/decisions/0017).
 */
export function worksEverywhere(snapshot: Snapshot, service: Service, nowMs: number): boolean {
  const nodeOf = ({ nodeID }: Task) => snapshot.get("node", nodeID ?? "");
  const works = (task: Task) =>
    !isTaskDirty(service, task, nodeOf(task)) &&
    (isWanted(task) ? isSteady(service, task, nowMs) : task.status.state === "complete");
  const isOldEnough = (task: Task) =>
    monitorMsOf(service, task) <= DEFAULT_MONITOR_MS ||
    runMsOf(task, nowMs) >= monitorMsOf(service, task);
  const tasks = slotsOf(snapshot.tasksOfService(service.id))
    .flatMap((slot) => decidingTasksOf(service, slot))
    .filter((task) => presenceOf(task, nodeOf(task)) === "present" && !isRefused(task));
  return tasks.some(isOldEnough) && tasks.every(works);
}

/** The tasks by which the slot is judged. A slot that has ended, or that waits for its next period, is judged by its last run. */
function decidingTasksOf(service: Service, slot: Slot): readonly Task[] {
  if (isEndedByPolicy(slot, service)) return slot.tasks.slice(-1);
  const waits =
    slot.wanted.length === 1 &&
    slot.wanted.every((task) => task.desiredState === "ready" && isPeriodic(task.spec));
  return waits && slot.tasks.length > 1 ? slot.tasks.slice(-2, -1) : slot.wanted;
}
