/**
 * Makes one decision at a time for each slot. It reads the slot's state, asks the service's limits, and takes the state's
 * action. That repeats until the slot needs nothing more.
 */

import { assert, unreachable } from "../../../base/assert.ts";
import type { Task } from "../../../shared/cluster/objects.ts";
import { runsAlone } from "../../../shared/cluster/services/one-shot.ts";
import { isWanted } from "../../../shared/cluster/tasks/task-lifecycle.ts";
import { atHomeOf } from "../placement/failover.ts";
import { atSource, frozenIn } from "../placement/frozen-volumes.ts";
import { NEW_TASKS_MAX, type SlotContext } from "../service-context.ts";
import { duplicatesIn, takeoverIn } from "../updates/takeover.ts";
import { outdatedIn, replacementIn, stoppedAtTurn } from "../updates/turns.ts";
import { departureIn, repetitionIn } from "./departures.ts";
import { moved, restarted } from "./new-tasks.ts";
import { withoutAttempts } from "./restart-counts.ts";
import { endedAs, type Limits, type SlotState } from "./slot-state.ts";
import { type Slot, stopped } from "./slots.ts";
import { startIn } from "./starts.ts";

/** A slot can be in several states at once. The earlier reader has priority. */
const READERS: readonly ((context: SlotContext, slot: Slot) => SlotState | undefined)[] = [
  frozenIn,
  departureIn,
  repetitionIn,
  duplicatesIn,
  takeoverIn,
  outdatedIn,
  startIn,
];

/** A slot has few tasks, and each needs few actions. More actions mean that two rules undo each other. */
const ACTIONS_MAX = 100;

/** The tasks that the state's action changes or creates. */
function actionFor(context: SlotContext, slot: Slot, state: SlotState): readonly Task[] {
  switch (state.kind) {
    case "frozen":
      return [
        stopped(state.task),
        atSource(moved(context, state.task, slot, "ready"), state.nodeID),
      ];
    case "exited":
      return [stopped(state.task), atHomeOf(state.task, restarted(context, state.task, slot))];
    case "rebooted":
      return [stopped(state.task), atHomeOf(state.task, moved(context, state.task, slot, "ready"))];
    case "evicted":
      return [stopped(state.task), moved(context, state.task, slot, "ready")];
    case "leaving":
      return [moved(context, state.task, slot, runsAlone(state.task) ? "ready" : "running")];
    case "closed":
      return [stopped(withoutAttempts(state.task))];
    case "unneeded":
    case "obstructing":
    case "repeating":
      return state.tasks.map((task) => endedAs(state.kind, task));
    case "outdated":
      return [...stoppedAtTurn(context, slot).map(stopped), replacementIn(context, slot)];
    case "startable":
      return [{ ...state.task, desiredState: "running" }];
    default:
      return unreachable(state);
  }
}

/** Returns the context's tasks as they should be. The earlier slots get what the limits have left. */
export function planSlots(
  context: SlotContext,
  slots: readonly Slot[],
  admits: Limits,
): readonly Task[] {
  const changes = new Map<string, Task>();
  let created = 0;
  for (const slot of slots) {
    // The new tasks trigger the next plan, which continues.
    if (created >= NEW_TASKS_MAX) break;
    const planned = planSlot(context, slot, admits);
    if (planned === slot) continue;
    for (const task of planned.tasks) changes.set(task.id, task);
    created += planned.tasks.length - slot.tasks.length;
  }
  return withChanges(context.tasks, [...changes.values()]);
}

function planSlot(context: SlotContext, first: Slot, admits: Limits): Slot {
  for (let slot = first, actions = 0; ; actions++) {
    const state = stateOf(context, slot, admits);
    if (state === undefined) return slot;
    assert(actions < ACTIONS_MAX, `a slot does not leave the state ${state.kind}`);
    const tasks = withChanges(slot.tasks, actionFor(context, slot, state));
    slot = { ...slot, tasks, wanted: tasks.filter(isWanted) };
    // Removed tasks belong to no slot, so the next plan reads this one anew.
    if (state.kind === "repeating") return slot;
  }
}

function stateOf(context: SlotContext, slot: Slot, admits: Limits): SlotState | undefined {
  for (const read of READERS) {
    const state = read(context, slot);
    if (state !== undefined && admits(state)) return state;
  }
  return undefined;
}

function withChanges(tasks: readonly Task[], changes: readonly Task[]): readonly Task[] {
  if (changes.length === 0) return tasks;
  const left = new Map(changes.map((task) => [task.id, task]));
  const known = tasks.map((task) => {
    const changed = left.get(task.id) ?? task;
    left.delete(task.id);
    return changed;
  });
  return known.concat([...left.values()]);
}
