/** Recognizes work that ends by itself, such as a migration. */
import { LABELS } from "../labels/label-table.ts";
import type { Task } from "../objects.ts";
import { targetPortsOf } from "../ports/target-ports.ts";

/**
 * Whether the task belongs to a job, or may be used as one, so that its exit with 0 ends its work. A queue's worker looks
 * the same, so this must never make a task wait.
 */
export function isOneShot(task: Pick<Task, "spec" | "endpoint" | "jobIteration">): boolean {
  if (task.jobIteration !== undefined) return true;
  const { restartPolicy, containerSpec } = task.spec;
  if ((restartPolicy?.condition ?? "any") === "any") return false;
  const [check = "NONE"] = containerSpec.healthcheck?.test ?? [];
  return check === "NONE" && targetPortsOf(task).length === 0;
}

/** Whether the user has said that the task's work must not run twice at once, by a job's mode or by `weft.failover.after`. */
export function runsAlone(task: Task): boolean {
  if (task.jobIteration !== undefined) return true;
  return isOneShot(task) && (LABELS.failover.of(task.serviceAnnotations.labels)?.ms ?? 0) > 0;
}
