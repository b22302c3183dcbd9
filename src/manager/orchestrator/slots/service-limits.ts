/** The limits that a service sets for the actions of all its slots together. */

import { presenceIn } from "../../../shared/cluster/nodes/node-state.ts";
import type { Task } from "../../../shared/cluster/objects.ts";
import { parallelismOf } from "../../../shared/cluster/services/update-config.ts";
import { isInPhase, isServing } from "../../../shared/cluster/tasks/task-lifecycle.ts";
import {
  isDirty,
  isHeldPrepared,
  type ServiceContext,
  type SlotContext,
} from "../service-context.ts";
import { lacksRoom } from "../updates/missing-room.ts";
import { nextVersionOf } from "../updates/next-version.ts";
import { isRestartDelayOver } from "./restart-policy.ts";
import type { Limits } from "./slot-state.ts";
import { type Slot, slotsOf } from "./slots.ts";

/** `turns` is the number of outdated slots that may get the latest version in this plan. */
export function limitsOf(context: SlotContext, turns: number): Limits {
  const { service, tasks } = context;
  const isHeld = isHeldPrepared(service);
  let turnsLeft = turns;
  let gapsLeft: number | undefined;
  return (state) => {
    if (state.kind === "outdated") return turnsLeft-- > 0;
    if (state.kind === "startable") return !isHeld;
    if (state.kind !== "closed" && "task" in state && bringsLatestVersion(context, state.task))
      turnsLeft--;
    if (state.kind !== "obstructing") return true;
    // Many replacements may become ready together, as when a registry returns.
    gapsLeft ??=
      parallelismOf(service) - slotsOf(tasks).filter((slot) => hasGap(context, slot)).length;
    return gapsLeft-- > 0;
  };
}

/** Whether the task's successor gets the latest version before the slot's turn, as in a rollback. That uses up a turn. */
function bringsLatestVersion(context: ServiceContext, predecessor: Task): boolean {
  if (!isDirty(context, predecessor)) return false;
  const { specVersion } = nextVersionOf(context, { kind: "successor", predecessor });
  return specVersion.index === context.service.specVersion.index;
}

/**
 * Whether no task of the slot serves, and one is on its way. Slots with a failed replacement do not count,
 * because they could delay the update for ever.
 */
function hasGap(context: SlotContext, { tasks, wanted }: Slot): boolean {
  const serving = wanted.filter((task) => isServing(task, context.nodes));
  // A drain may stop these tasks in the same plan.
  if (serving.length > 0) return serving.every(context.rules.mustLeave);
  if (tasks.some((task) => task.status.state === "failed" && !isDirty(context, task))) return false;
  const isStarting = (task: Task) =>
    isInPhase(task, "pending", "starting") &&
    presenceIn(context.nodes, task) !== "absent" &&
    isRestartDelayOver(context, task) &&
    !lacksRoom(context, task);
  return wanted.some(isStarting);
}
