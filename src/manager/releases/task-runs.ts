/** Whether a task's program has run, as far as the manager knows. Pure. */
import type { Task } from "../../shared/cluster/objects.ts";
import { isTaskError } from "../../shared/cluster/stored-texts.ts";
import { hasEnded } from "../../shared/cluster/tasks/task-lifecycle.ts";

export function hasRun({ status: { state, err, containerStatus } }: Task): boolean {
  if (state === "running" || state === "complete") return true;
  if (state === "failed") return !isTaskError("startFailed", err);
  return state === "shutdown" && containerStatus !== undefined;
}

/** Whether the task's program may have run. A task with the order to run may have started since its node's last report. */
export function mayHaveRun(task: Task): boolean {
  if (hasRun(task) || task.status.state === "starting") return true;
  return !hasEnded(task) && task.desiredState === "running" && task.nodeID !== undefined;
}
