/** Limits the time that a new task waits for an old one to stop. */
import type { Task } from "../../../shared/cluster/objects.ts";
import { stopMsMaxOf } from "../../../shared/cluster/tasks/stop-times.ts";
import type { Deadlines } from "../service-context.ts";

/**
 * Only the time counts in which the old task could have stopped. Its order to stop needs a leader, a write to the store and
 * a reachable node.
 */
export function hasWaitedForStop(deadlines: Deadlines, task: Task, old: Task): boolean {
  const stopMs = stopMsMaxOf(old);
  // The new task's image may have taken longer than the limit, and the old task's release may have come late.
  const sinceMs = Math.max(Date.parse(task.updatedAt), Date.parse(old.updatedAt));
  return (
    deadlines.reached(task.id, sinceMs, stopMs) &&
    deadlines.hasBeenWritable(stopMs) &&
    (old.nodeID === undefined || deadlines.hasLasted(old.nodeID, stopMs))
  );
}
