/** Slots: a replica's number or a global task's node. The tasks of a slot follow one another. */

import { assert } from "../../../base/assert.ts";
import { onceForEach } from "../../../base/data/memo.ts";
import type { Task } from "../../../shared/cluster/objects.ts";
import { canaryPercentOf } from "../../../shared/cluster/services/canary.ts";
import { isWanted } from "../../../shared/cluster/tasks/task-lifecycle.ts";
import type { SlotOrNode } from "../service-context.ts";

export interface Slot {
  readonly slotOrNode: SlotOrNode;
  /** All stored tasks of the slot, oldest first. */
  readonly tasks: readonly Task[];
  readonly wanted: readonly Task[];
}

/**
 * In the order of replica numbers or node IDs. Tasks that should be removed are in no slot. Computed once for each
 * list, which the steps of a plan share.
 */
export const slotsOf = onceForEach((tasks: readonly Task[]): readonly Slot[] => {
  // By number, which needs no sorting: there may be 50,000 slots.
  const replicas: (Task[] | undefined)[] = [];
  const byNode = new Map<string | undefined, Task[]>();
  for (const task of tasks) {
    if (task.desiredState === "remove") continue;
    const list = task.slot === undefined ? byNode.get(task.nodeID) : replicas[task.slot];
    if (list !== undefined) list.push(task);
    else if (task.slot === undefined) byNode.set(task.nodeID, [task]);
    else replicas[task.slot] = [task];
  }
  const slots: Slot[] = [];
  // Skips numbers without a task.
  replicas.forEach((list) => {
    if (list !== undefined) slots.push(slotOf(list));
  });
  const nodes = [...byNode].sort(([a = ""], [b = ""]) => (a < b ? -1 : 1));
  for (const [, list] of nodes) slots.push(slotOf(list));
  return slots;
});

function slotOf(list: Task[]): Slot {
  if (list.length > 1) list.sort(byAge);
  const wanted = list.every(isWanted) ? list : list.filter(isWanted);
  return { slotOrNode: slotOrNodeOf(list), tasks: list, wanted };
}

/** Like `map`, but returns the same list if no task changes. Its slots are then known already. */
export function changedTasks(
  tasks: readonly Task[],
  change: (task: Task) => Task,
): readonly Task[] {
  const changed = tasks.map(change);
  return changed.every((task, at) => task === tasks[at]) ? tasks : changed;
}

export function slotKeyOf(task: Task): string {
  return task.slot === undefined ? `node ${task.nodeID ?? ""}` : `slot ${task.slot}`;
}

/** Oldest first. The wanted task comes last among tasks from the same moment. */
export function byAge(a: Task, b: Task): number {
  return (
    (a.madeAt ?? 0) - (b.madeAt ?? 0) ||
    Date.parse(a.createdAt) - Date.parse(b.createdAt) ||
    Number(isWanted(a)) - Number(isWanted(b))
  );
}

/** A job's complete task keeps its desired state, and has no successor. */
export function isCompleteJob({ jobIteration, status }: Task): boolean {
  return jobIteration !== undefined && status.state === "complete";
}

/** Whether the task is from the store, and not from the present plan. */
export function isStored({ version }: Task): boolean {
  return version.index !== 0;
}

export function isCanary(task: Task): boolean {
  return canaryPercentOf(task) !== undefined;
}

/** Whether the task is a rebalancing's successor that has not replaced the old task yet. */
export function isOnTrial(task: Task): boolean {
  return task.orchestration?.onTrialFor !== undefined && isWanted(task);
}

export function stopped(task: Task): Task {
  return { ...task, desiredState: "shutdown" };
}

function slotOrNodeOf([task]: readonly Task[]): SlotOrNode {
  assert(task !== undefined, "a slot has a task");
  if (task.slot !== undefined) return { slot: task.slot };
  assert(task.nodeID !== undefined, `task ${task.id} has neither a slot nor a node`);
  return { nodeID: task.nodeID };
}
