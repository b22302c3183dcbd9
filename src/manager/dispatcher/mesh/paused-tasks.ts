/** Decides whether a paused task gets new clients. Pure. */
import type { Task } from "../../../shared/cluster/objects.ts";
import { isHealthy, isWanted } from "../../../shared/cluster/tasks/task-lifecycle.ts";

/**
 * Whether the task is paused while another task of its service can take new clients. Otherwise clients wait in the paused
 * task's sockets. Its open connections stay in both cases.
 */
export function isPausedBesideReplica(task: Task, ofService: readonly Task[]): boolean {
  const serves = (other: Task) => isWanted(other) && isHealthy(other) && !isPaused(other);
  return isPaused(task) && ofService.some(serves);
}

function isPaused({ status }: Task): boolean {
  return status.findings?.paused === true;
}
