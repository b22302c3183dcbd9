/** The successor of a one-shot task whose node was given up. That node may return with the task, or with its result. */
import { isTaskStateAtLeast, type Task } from "../../../shared/cluster/objects.ts";
import { isOneShot } from "../../../shared/cluster/services/one-shot.ts";
import { isOver, isWanted } from "../../../shared/cluster/tasks/task-lifecycle.ts";
import { isPrepared } from "../placement/drain-handover.ts";
import type { ServiceContext } from "../service-context.ts";
import { isOutOfReach, type Slot, slotsOf, withDesiredState } from "../slots.ts";
import { isDirty } from "../updates/unavailable-tasks.ts";

/** Removes waiting and stopped successors whose predecessor has completed after all. The slot then ends with that task. */
export function withoutRepeats(context: ServiceContext, tasks: readonly Task[]): readonly Task[] {
  if (!tasks.some(isIdleSuccessor)) return tasks;
  const repeats = slotsOf(tasks).flatMap((slot) => {
    const last = slot.tasks.findLast((task) => !isIdleSuccessor(task));
    // A new task has no ports yet, so only its predecessor shows whether it is a server.
    if (last?.status.state !== "complete" || !isOneShot(last)) return [];
    const isDone = last.jobIteration !== undefined || !isDirty(context, last);
    return isDone ? slot.tasks.slice(slot.tasks.indexOf(last) + 1) : [];
  });
  return withDesiredState(tasks, new Set(repeats), "remove");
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
    .every((other) => (isOutOfReach(other, context.nodes) ? isPrepared(task) : !isWanted(other)));
}

function isIdleSuccessor(task: Task): boolean {
  const { desiredState, status, orchestration } = task;
  if (orchestration?.origin !== "move" || status.state === "complete") return false;
  return desiredState !== "running" && isOneShot(task);
}
