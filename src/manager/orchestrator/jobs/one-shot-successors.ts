/** The successor of a one-shot task whose node was given up. That node may return with the task, or with its result. */

import { presenceIn } from "../../../shared/cluster/nodes/node-state.ts";
import { isTaskStateAtLeast, type Task } from "../../../shared/cluster/objects.ts";
import { isOneShot } from "../../../shared/cluster/services/one-shot.ts";
import { isOver, isWanted } from "../../../shared/cluster/tasks/task-lifecycle.ts";
import { isPrepared } from "../placement/drain-handover.ts";
import { isDirty, type ServiceContext } from "../service-context.ts";
import type { SlotState } from "../slots/slot-state.ts";
import type { Slot } from "../slots/slots.ts";

/** Finds waiting and stopped successors whose predecessor has completed after all. The slot then ends with that task. */
export function repetitionIn(context: ServiceContext, { tasks }: Slot): SlotState | undefined {
  const at = tasks.findLastIndex((task) => !isIdleSuccessor(task));
  const last = tasks[at];
  // A new task has no ports yet, so only its predecessor shows whether it is a server.
  if (at === tasks.length - 1 || last?.status.state !== "complete" || !isOneShot(last))
    return undefined;
  const isDone = last.jobIteration !== undefined || !isDirty(context, last);
  return isDone ? { kind: "repeating", tasks: tasks.slice(at + 1) } : undefined;
}

/**
 * Whether a one-shot service's task may get its order to run. Beside an absent task it must be able to start at once, and
 * beside a returned one it must not start. earlier-runs.ts has the rules for jobs.
 */
export function mayFollow(context: ServiceContext, task: Task, { tasks }: Slot): boolean {
  if (task.orchestration?.origin !== "move") return true;
  return tasks
    .filter((other) => other !== task && !isOver(other))
    .filter(({ status }) => isTaskStateAtLeast(status.state, "assigned"))
    .every((other) =>
      presenceIn(context.nodes, other) === "absent" ? isPrepared(task) : !isWanted(other),
    );
}

function isIdleSuccessor(task: Task): boolean {
  const { desiredState, status, orchestration } = task;
  if (orchestration?.origin !== "move" || status.state === "complete") return false;
  return desiredState !== "running" && isOneShot(task);
}
