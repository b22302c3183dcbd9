/** Reads a task's restart policy: whether another task follows it, and when. */

import { millisecondsOf } from "../../../base/text/duration.ts";
import type { RestartPolicy, Service, Task } from "../../../shared/cluster/objects.ts";
import { DEFAULT_RESTART_DELAY_MS } from "../../../shared/cluster/services/service-defaults.ts";
import { skipsRestartDelay } from "../../../shared/cluster/tasks/task-lifecycle.ts";
import type { ServiceContext } from "../service-context.ts";
import type { Slot } from "./slots.ts";

/** Whether the restart policy requests another task after this one has ended. */
export function shouldRestart(task: Task): boolean {
  const { condition, maxAttempts, window } = restartPolicyOf(task);
  if (condition === "none") return false;
  if (condition === "on-failure" && task.status.state === "complete") return false;
  if (!maxAttempts || task.status.interrupted === true) return true;
  const restarts = task.orchestration?.restarts ?? [];
  if (!window) return restarts.length < maxAttempts;
  // The window ends when this task ended, not now, so that a slot that was given up stays given up. Later attempts were
  // recorded before the clock was set back.
  const end = Date.parse(task.updatedAt);
  const isWithin = (at: number) => at > end - millisecondsOf(window) && at <= end;
  return restarts.filter((time) => isWithin(Date.parse(time))).length < maxAttempts;
}

/** Whether the slot has ended by its policy: no task runs, and none should follow. */
export function isEndedByPolicy({ tasks, wanted }: Slot, service: Service): boolean {
  const last = tasks.at(-1);
  if (wanted.length > 0 || last === undefined) return false;
  // A rollback restarts slots that ended before it.
  const isBefore = last.specVersion.index !== service.specVersion.index;
  const isRollback = service.updateStatus?.state === "rollback_started";
  return !shouldRestart(last) && !(isRollback && isBefore);
}

/** Whether the delay after a failure is over. */
export function isRestartDelayOver({ deadlines }: ServiceContext, task: Task): boolean {
  const notBefore = task.orchestration?.notBefore;
  if (notBefore === undefined) return true;
  const createdMs = Date.parse(task.createdAt);
  return deadlines.reached(task.id, createdMs, Date.parse(notBefore) - createdMs);
}

export function restartDelayMsOf(task: Task): number {
  if (skipsRestartDelay(task)) return 0;
  const { delay } = restartPolicyOf(task);
  return delay === undefined ? DEFAULT_RESTART_DELAY_MS : millisecondsOf(delay);
}

export function restartPolicyOf(task: Task): RestartPolicy {
  return task.spec.restartPolicy ?? {};
}
