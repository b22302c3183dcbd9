/**
 * Counts the tasks that a service lacks because of an update, which is at most `parallelism`. Tasks that had no node
 * before the update do not count. Otherwise the update would wait for a node that is away.
 */
import { isTaskStateAtLeast, type Task } from "../../../shared/cluster/objects.ts";
import { isTaskDirty } from "../../../shared/cluster/tasks/task-dirty.ts";
import { isWanted } from "../../../shared/cluster/tasks/task-lifecycle.ts";
import { isHopeless } from "../placement/drain-handover.ts";
import type { ServiceContext } from "../service-context.ts";
import { isOutOfReach } from "../slots.ts";
import { isLacking, isOverdue } from "./awaited-ports.ts";

/** Counts the tasks that do not run yet: replacements made by updates, and tasks that moved because they lost their node. */
export function unavailableCount(context: ServiceContext, tasks: readonly Task[]): number {
  const wanted = tasks.filter(isWanted);
  const clean = wanted.filter((task) => !isDirty(context, task));
  const moved = clean.filter((task) => task.orchestration?.origin === "move");
  const made = clean.filter((task) => task.orchestration?.origin === "update");
  const coming = [...made, ...moved].filter((task) => isDue(context, task));
  const refused = coming.filter((task) => isHopeless(context, task));
  // Only the number counts, since any of them can take the next free node.
  const unschedulable = moved.length + wanted.filter(wasUnschedulable).length;
  return coming.length - Math.min(refused.length, unschedulable);
}

/** Whether the update must not wait for the replacement of these tasks, because they had no node either. */
export function replacesUnschedulable(
  context: ServiceContext,
  tasks: readonly Task[],
  replaced: readonly Task[],
): boolean {
  const isRefused = (task: Task) => isWanted(task) && isHopeless(context, task);
  if (replaced.some(wasUnschedulable)) return tasks.some(isRefused);
  const isFirst = (task: Task) => isRefused(task) && task.orchestration?.origin !== "update";
  const here = replaced.filter((task) => !isOutOfReach(task, context.nodes));
  return here.length > 0 && here.every(isFirst);
}

export function isComing(task: Task): boolean {
  return isWanted(task) && !isTaskStateAtLeast(task.status.state, "running");
}

/** Whether an update waits for the task to run and listen. A global service's task on an absent node has no other place. */
export function isDue({ nodes }: ServiceContext, task: Task): boolean {
  const isAwaited = (isComing(task) || (isWanted(task) && isLacking(task))) && !isOverdue(task);
  return isAwaited && !(task.slot === undefined && isOutOfReach(task, nodes));
}

export function isDirty({ service, nodes }: ServiceContext, task: Task): boolean {
  return isTaskDirty(service, task, nodes.get(task.nodeID ?? ""));
}

function wasUnschedulable({ orchestration }: Task): boolean {
  return orchestration?.isExcused === true;
}
