/** Reads whether a task that waits in the desired state READY may start. */

import { onceForEach } from "../../../base/data/memo.ts";
import { presenceIn } from "../../../shared/cluster/nodes/node-state.ts";
import type { Task } from "../../../shared/cluster/objects.ts";
import { isOneShot } from "../../../shared/cluster/services/one-shot.ts";
import { isStopFirst } from "../../../shared/cluster/services/update-config.ts";
import { keepsData } from "../../../shared/cluster/tasks/failover.ts";
import { isWanted } from "../../../shared/cluster/tasks/task-lifecycle.ts";
import { mayFollow } from "../jobs/one-shot-successors.ts";
import { isWaiting } from "../placement/failover.ts";
import {
  isDirty,
  type PlacementRules,
  type ServiceContext,
  type SlotContext,
} from "../service-context.ts";
import { isDelayOver } from "./restart-policy.ts";
import type { SlotState } from "./slot-state.ts";
import { byAge, hasEnded, hasStopped, type Slot, slotKeyOf } from "./slots.ts";
import { hasWaitedForStop } from "./stop-wait.ts";

export function startIn(context: SlotContext, slot: Slot): SlotState | undefined {
  const task = slot.wanted.find(
    (each) =>
      each.desiredState === "ready" &&
      isDelayOver(context, each) &&
      isSlotFree(context, each, withRemoved(context, slot, each), context.rules),
  );
  return task && { kind: "startable", task };
}

function withRemoved(context: SlotContext, slot: Slot, task: Task): Slot {
  const removed = removedBySlot(context).get(slotKeyOf(task));
  return removed === undefined ? slot : { ...slot, tasks: [...slot.tasks, ...removed] };
}

/**
 * The tasks from before the service shrank and grew again. Two tasks of a slot must not write the same files, or do the
 * same work.
 */
const removedBySlot = onceForEach((context: SlotContext) =>
  Map.groupBy(
    context.tasks.filter(
      (task) =>
        task.desiredState === "remove" &&
        (keepsData(task.spec) || isOneShotService(task) || isWaiting(context, task)),
    ),
    slotKeyOf,
  ),
);

/** Jobs have their own rules, in earlier-runs.ts. */
function isOneShotService(task: Task): boolean {
  return task.jobIteration === undefined && isOneShot(task);
}

function isSlotFree(
  context: ServiceContext,
  task: Task,
  slot: Slot,
  { mustLeave }: Pick<PlacementRules, "mustLeave">,
): boolean {
  const { deadlines, nodes, service } = context;
  if (task.orchestration?.isAtHome === true && presenceIn(nodes, task) === "absent") return false;
  if (slot.tasks.some((other) => other !== task && isWaiting(context, other))) return false;
  if (isOneShotService(task) && !mayFollow(context, task, slot)) return false;
  // A task that is being updated continues until its replacement is prepared.
  const goesOn = (other: Task) =>
    isDirty(context, other) &&
    (!isDirty(context, task) || byAge(other, task) < 0) &&
    !hasEnded(other) &&
    presenceIn(nodes, other) !== "absent" &&
    !mustLeave(other);
  if (isStopFirst(service) && slot.wanted.some(goesOn)) return false;
  const stopping = slot.tasks.filter((other) => !isWanted(other) && !hasStopped(other, nodes));
  return stopping.every((old) => hasWaitedForStop(deadlines, task, old));
}
