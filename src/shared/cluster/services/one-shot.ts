/** Recognizes work that ends by itself and must not run twice, such as a migration. */
import type { Task } from "../objects.ts";
import { targetPortsOf } from "../ports/target-ports.ts";

/**
 * Whether the task belongs to a job, or may be used as one. Servers have the restart condition `on-failure` too, and are
 * recognized by a port, a host name or a health check.
 */
export function isOneShot(task: Pick<Task, "spec" | "endpoint" | "jobIteration">): boolean {
  if (task.jobIteration !== undefined) return true;
  const { restartPolicy, containerSpec } = task.spec;
  if ((restartPolicy?.condition ?? "any") === "any") return false;
  const [check = "NONE"] = containerSpec.healthcheck?.test ?? [];
  return check === "NONE" && targetPortsOf(task).length === 0;
}
