/** Counts of restarts and failures. Each task carries those of its slot, so they outlive the task history. */

import { defined } from "../../../base/data/defined.ts";
import type { Orchestration, Task } from "../../../shared/cluster/objects.ts";
import { slotsOf } from "./slots.ts";
import { hasFailed } from "./task-end.ts";

/** The lifetime with which a task ends a series of failures. */
const SERIES_END_MS = 10 * 60_000;

/**
 * The least lifetime with which a task has recovered from the failures before it. It also has to live twice as long as the
 * last one.
 */
const RECOVERY_MS_MIN = 30_000;

type Counts = Pick<Orchestration, "restartCount" | "failures" | "restarts">;

/** How often the task's slot was restarted before this task. */
export function restartsOfTask({ orchestration }: Task): number {
  return orchestration?.restartCount ?? 0;
}

/** The restarts in all of the slots of one service. It falls when the service is updated or shrinks. */
export function restartsOfService(tasks: readonly Task[]): number {
  return slotsOf(tasks).reduce((sum, slot) => sum + restartsOfTask(slot.tasks.at(-1) as Task), 0);
}

/** When the task was to start, by the managers' clock. */
export function dueMsOf({ orchestration, createdAt }: Task): number {
  return Date.parse(orchestration?.notBefore ?? createdAt);
}

/** The counts for a successor that is no restart. A new version of the spec begins with none. */
export function keptCounts(task: Task, successor: Task): Counts {
  if (task.specVersion.index !== successor.specVersion.index) return {};
  const { restartCount, failures, restarts } = task.orchestration ?? {};
  return defined({ restartCount, failures, restarts });
}

/** The counts for the successor of an ended task. */
export function countsAfter(task: Task, successor: Task, nowMs: number): Counts {
  const { restartCount = 0, failures } = keptCounts(task, successor);
  if (!hasFailed(task)) return { restartCount: restartCount + 1 };
  const lifeMs = Math.max(0, nowMs - dueMsOf(task));
  const before = failures === undefined ? 0 : failuresBefore(task, nowMs);
  return { restartCount: restartCount + 1, failures: { inRow: before + 1, lastLifeMs: lifeMs } };
}

/** The number of failures directly before this task. It is 0 once the task has lived long enough to end their series. */
export function failuresBefore(task: Task, nowMs: number): number {
  const { failures } = task.orchestration ?? {};
  return failures !== undefined && nowMs - dueMsOf(task) < SERIES_END_MS ? failures.inRow : 0;
}

/** Whether the task follows a failure, and has not lived long enough to show that it will not fail too. */
export function isBetweenCrashes(task: Task, nowMs: number): boolean {
  const { failures } = task.orchestration ?? {};
  if (failures === undefined) return false;
  if (task.status.state !== "running") return true;
  const recoveryMs = Math.max(RECOVERY_MS_MIN, 2 * failures.lastLifeMs);
  return failuresBefore(task, nowMs) > 0 && nowMs - dueMsOf(task) <= recoveryMs;
}

/** Removes the recorded attempts, so that a returned node may start the task again. */
export function withoutAttempts(task: Task): Task {
  if (task.orchestration?.restarts === undefined) return task;
  const { restarts: _restarts, ...orchestration } = task.orchestration;
  return { ...task, orchestration };
}
