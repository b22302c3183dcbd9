/** Decides what a task's end means. Updates, releases and `weft why` all ask here. Pure. */
import { millisecondsOf } from "../../../base/text/duration.ts";
import type { Task, TaskSpec } from "../../../shared/cluster/objects.ts";
import { targetPortsOf } from "../../../shared/cluster/ports/target-ports.ts";
import { shouldRestart } from "./restart-policy.ts";

/** The least restart delay with which a program that exits with 0 counts as periodic. */
const PERIOD_MS_MIN = 60_000;

/**
 * - `failure`: the task could not start, has crashed or has run out of memory. For a task with a port or a host name, an
 *   exit with 0 is a failure too.
 * - `period`: a periodic program has exited with 0.
 * - `exit`: a worker, a job or another task without restarts has exited with 0. Many workers do so after some time or work.
 * - `stop`: Weft, a user or the host's shutdown has ended the task.
 */
export type TaskEnd = "failure" | "period" | "exit" | "stop";

/** The meaning of the task's end. Undefined until its node has reported one. */
export function endOf(task: Task): TaskEnd | undefined {
  const { state, interrupted, findings } = task.status;
  if (interrupted === true || state === "shutdown") return "stop";
  if (state === "failed" || state === "rejected") return "failure";
  if (state !== "complete") return undefined;
  if (task.jobIteration !== undefined || task.spec.restartPolicy?.condition === "none")
    return "exit";
  if (isPeriodic(task.spec) && shouldRestart(task)) return "period";
  return targetPortsOf(task).length > 0 || findings?.outOfMemory ? "failure" : "exit";
}

export function hasFailed(task: Task): boolean {
  return endOf(task) === "failure";
}

export function isPeriodic({ restartPolicy }: TaskSpec): boolean {
  return millisecondsOf(restartPolicy?.delay ?? 0) >= PERIOD_MS_MIN;
}
