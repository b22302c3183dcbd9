/** Decides when a task in the desired state `ready` starts: after its restart delay, and after its slot's earlier tasks. */

import { onceForEach } from "../../../base/data/memo.ts";
import { nodeStateOf, presenceIn, presenceOf } from "../../../shared/cluster/nodes/node-state.ts";
import type { Node, Task } from "../../../shared/cluster/objects.ts";
import { runsAlone } from "../../../shared/cluster/services/one-shot.ts";
import { isStopFirst } from "../../../shared/cluster/services/update-config.ts";
import { holdsSharedFiles, keepsData } from "../../../shared/cluster/tasks/failover.ts";
import { stopMsMaxOf } from "../../../shared/cluster/tasks/stop-times.ts";
import {
  hasEnded,
  isInPhase,
  isPrepared,
  isWanted,
  phaseOf,
} from "../../../shared/cluster/tasks/task-lifecycle.ts";
import { awaitsNodeIn } from "../placement/failover.ts";
import { isDirty, type ServiceContext, type SlotContext } from "../service-context.ts";
import { isRestartDelayOver } from "./restart-policy.ts";
import type { SlotState } from "./slot-state.ts";
import { byAge, type Slot, slotKeyOf } from "./slots.ts";

export function startIn(context: SlotContext, slot: Slot): SlotState | undefined {
  const task = slot.wanted.find(
    (each) =>
      each.desiredState === "ready" &&
      isRestartDelayOver(context, each) &&
      isSlotFree(context, each, withRemoved(context, slot, each)),
  );
  return task && { kind: "startable", task };
}

/** Whether no other task of the slot has to stop or return first. */
function isSlotFree(context: SlotContext, task: Task, slot: Slot): boolean {
  const { nodes, service } = context;
  const { isAtHome, isGivenUp } = task.orchestration ?? {};
  if (isAtHome && (isGivenUp || presenceIn(nodes, task) === "absent")) return false;
  if (slot.tasks.some((other) => other !== task && awaitsNodeIn(context, other))) return false;
  if (runsAloneInService(task) && !mayFollow(context, task, slot)) return false;
  if (isStopFirst(service) && slot.wanted.some((old) => stopsFirst(context, old, task)))
    return false;
  const stopping = slot.tasks.filter((other) => !isWanted(other) && blocksSuccessor(other, nodes));
  return stopping.every((old) => hasWaitedForStop(context, task, old));
}

/** Whether the update has yet to stop the old task. `takeover.ts` does that when the replacement is prepared. */
function stopsFirst(context: SlotContext, old: Task, replacement: Task): boolean {
  return (
    isDirty(context, old) &&
    (!isDirty(context, replacement) || byAge(old, replacement) < 0) &&
    phaseOf(old) !== "exited" &&
    presenceIn(context.nodes, old) !== "absent" &&
    !context.rules.mustLeave(old)
  );
}

/** Whether a successor waits for the task's end. It does if the task's node can stop it, or if the task still writes data without a daemon. */
export function blocksSuccessor(task: Task, nodes: ReadonlyMap<string, Node>): boolean {
  if (hasEnded(task)) return false;
  if (task.nodeID === undefined) return true;
  const node = nodes.get(task.nodeID);
  if (presenceOf(task, node) !== "present") return false;
  switch (nodeStateOf(node).kind) {
    case "ready":
    case "never connected":
    case "reconnecting":
      return true;
    case "daemon away":
      return keepsData(task.spec);
    case "Engine away":
    case "unreachable":
    case "left":
    case "removed":
      return false;
  }
}

/**
 * Limits the wait for an old task. Only the time counts in which that task could have stopped. Its order to stop needs a
 * leader, a write to the store and a reachable node. The wait for a database with the same files has no limit.
 */
export function hasWaitedForStop(
  { deadlines, nodes }: ServiceContext,
  task: Task,
  old: Task,
): boolean {
  if (old.orchestration?.database !== undefined && (task.nodeID ?? old.nodeID) === old.nodeID)
    return false;
  if (holdsSharedFiles(old, nodes.get(old.nodeID ?? ""))) return false;
  const stopMs = stopMsMaxOf(old);
  // The new task's image may have taken longer than the limit, and the old task's release may have come late.
  const sinceMs = Math.max(Date.parse(task.updatedAt), Date.parse(old.updatedAt));
  return (
    deadlines.reached(task.id, sinceMs, stopMs) &&
    deadlines.hasBeenWritable(stopMs) &&
    (old.nodeID === undefined || deadlines.hasLasted(old.nodeID, stopMs))
  );
}

/** Jobs have their own rules, in `jobs/earlier-runs.ts`. */
function runsAloneInService(task: Task): boolean {
  return task.jobIteration === undefined && runsAlone(task);
}

/**
 * Whether a task that runs alone may get its order to run. Beside an absent task it must be able to start at once, and
 * beside a returned one it must not start.
 */
function mayFollow(context: ServiceContext, task: Task, { tasks }: Slot): boolean {
  if (task.orchestration?.origin !== "move") return true;
  return tasks
    .filter((other) => other !== task && isInPhase(other, "starting", "running", "stopping"))
    .every((other) =>
      presenceIn(context.nodes, other) === "absent" ? isPrepared(task) : !isWanted(other),
    );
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
        (keepsData(task.spec) || runsAloneInService(task) || awaitsNodeIn(context, task)),
    ),
    slotKeyOf,
  ),
);
