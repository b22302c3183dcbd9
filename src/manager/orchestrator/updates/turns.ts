/** A slot's turn in an update. It gets a task of the latest version, the replacement, beside its old tasks. */

import { present } from "../../../base/data/defined.ts";
import { onceForEach } from "../../../base/data/memo.ts";
import { meetsExpressions } from "../../../shared/cluster/nodes/constraints.ts";
import { presenceIn } from "../../../shared/cluster/nodes/node-state.ts";
import {
  isTaskStateAtLeast,
  isTerminal,
  isUnderWay,
  type Service,
  type Task,
} from "../../../shared/cluster/objects.ts";
import { isStopFirst } from "../../../shared/cluster/services/update-config.ts";
import { keepsData } from "../../../shared/cluster/tasks/failover.ts";
import { isInPhase, isServing, isWanted } from "../../../shared/cluster/tasks/task-lifecycle.ts";
import { atHomeOf, awaitsNodeIn, mayReclaimSlotIn } from "../placement/failover.ts";
import { takesGlobalTask } from "../placement/global.ts";
import {
  isDirty,
  isHeldPrepared,
  type ServiceContext,
  type ServiceOnNodes,
  type SlotContext,
} from "../service-context.ts";
import { newTask } from "../slots/new-tasks.ts";
import { isEndedByPolicy, shouldRestart } from "../slots/restart-policy.ts";
import type { SlotState } from "../slots/slot-state.ts";
import { byAge, isStored, type Slot } from "../slots/slots.ts";
import { hasFailed } from "../slots/task-end.ts";
import { portsToAwait } from "./awaited-ports.ts";
import { isRefused } from "./missing-room.ts";

export function outdatedIn(context: SlotContext, slot: Slot): SlotState | undefined {
  const isFree =
    isOutdated(context, slot) && !slot.tasks.some((task) => awaitsNodeIn(context, task));
  return isFree ? { kind: "outdated" } : undefined;
}

/** Whether the update owes the slot a turn. A global service's slot has none while its node takes no tasks. */
export function isOutdated(context: ServiceOnNodes, slot: Slot): boolean {
  const { slotOrNode, wanted, tasks } = slot;
  if (!wanted.every((task) => isDirty(context, task))) return false;
  if ("nodeID" in slotOrNode && !takesGlobalTask(context, context.nodes.get(slotOrNode.nodeID)))
    return false;
  const last =
    wanted.length === 0 ? tasks.at(-1) : tasks.findLast((task) => !isDirty(context, task));
  if (last !== undefined && wasLastAttempt(context, last))
    return isTriedAgain(context.service, last, wanted);
  return (
    wanted.length > 0 ||
    (last !== undefined && isEndedByPolicy(slot, context.service) && isDirty(context, last))
  );
}

/**
 * Whether the task matches the service, has ended, and is not restarted. Its predecessor continues, since another
 * attempt would end the same way.
 */
function wasLastAttempt(context: ServiceOnNodes, task: Task): boolean {
  const { state } = task.status;
  const hasExited = !isWanted(task) && isTerminal(state) && state !== "shutdown";
  return hasExited && !isDirty(context, task) && !shouldRestart(task);
}

/**
 * Whether the slot gets another attempt. A later or resumed update tries the slot again. Otherwise each repeated deploy
 * would cost one more slot.
 */
function isTriedAgain(
  { specVersion, updateStatus }: Service,
  last: Task,
  wanted: readonly Task[],
): boolean {
  if (last.specVersion.index === specVersion.index) return false;
  return (
    wanted.some((task) => byAge(last, task) < 0) || (isUnderWay(updateStatus) && hasFailed(last))
  );
}

export function replacementIn(context: SlotContext, { slotOrNode, wanted }: Slot): Task {
  // The replacement of a moving task continues the move, so the slot does not wait for its old node again.
  const isMoving = wanted.some((task) => task.orchestration?.origin === "move" && !isStored(task));
  const startsAtOnce = !isStopFirst(context.service) && !isHeldPrepared(context.service);
  const replacement = newTask(
    context,
    slotOrNode,
    { kind: "turn" },
    {
      desiredState: startsAtOnce ? "running" : "ready",
      orchestration: {
        origin: isMoving ? "move" : "update",
        ...portsOfOldTasks(context),
        ...present({ isExcused: !wanted.some((task) => isServing(task, context.nodes)) }),
      },
    },
  );
  return atHomeOf(
    wanted.find((task) => keepsHome(context, task)),
    replacement,
  );
}

const portsOfOldTasks = onceForEach((context: SlotContext) => portsToAwait(context, context.tasks));

/** The old tasks that stop as soon as the slot has its turn. takeover.ts stops the others. */
export function stoppedAtTurn(context: SlotContext, { wanted }: Slot): readonly Task[] {
  const needless = isStopFirst(context.service)
    ? wanted.filter((task) => stopsAtOnce(context, task, wanted))
    : supersededEarly(context, wanted);
  return needless.filter((task) => !mayReclaimSlotIn(context, task));
}

/**
 * Whether the replacement stays on the task's node. An update must not separate a task from the data for which it has just
 * waited, unless a constraint requires that.
 */
function keepsHome({ nodes, service }: ServiceContext, task: Task): boolean {
  const node = nodes.get(task.nodeID ?? "");
  if (node === undefined || presenceIn(nodes, task) === "absent") return false;
  if (task.orchestration?.wasAway !== true && task.status.state === "running") return false;
  return meetsExpressions(service.spec.taskTemplate.placement?.constraints, node);
}

/**
 * Whether the task can stop before its replacement is prepared. A serving task cannot, because pulling the image may
 * take minutes. If no task of the slot serves, a task that is about to serve continues as well.
 */
function stopsAtOnce({ nodes }: ServiceContext, task: Task, wanted: readonly Task[]): boolean {
  const serves = (each: Task) => isServing(each, nodes);
  const isNext =
    isInPhase(task, "pending", "starting") && isTaskStateAtLeast(task.status.state, "ready");
  return !serves(task) && (!isNext || wanted.some(serves));
}

/**
 * The old tasks that can stop at once with start-first. These are tasks that no node takes, and tasks that start beside a
 * serving one. The replacement may need their room, or the volume of a task without a node.
 */
function supersededEarly({ nodes, rules }: SlotContext, wanted: readonly Task[]): readonly Task[] {
  const isServed = wanted.some((task) => isServing(task, nodes) && !rules.mustLeave(task));
  const isRival = ({ spec, status }: Task) =>
    keepsData(spec) && !isTaskStateAtLeast(status.state, "assigned");
  return wanted.filter((task) =>
    isServed ? task.status.state !== "running" : isRefused(task) || isRival(task),
  );
}
