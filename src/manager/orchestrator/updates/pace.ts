/** An update's pace: how many outdated slots get their turn, and in which order. */

import { millisecondsOf } from "../../../base/text/duration.ts";
import { canHostTasks, presenceIn } from "../../../shared/cluster/nodes/node-state.ts";
import { isTaskStateAtLeast, type Service, type Task } from "../../../shared/cluster/objects.ts";
import {
  configOf,
  isStopFirst,
  parallelismOf,
} from "../../../shared/cluster/services/update-config.ts";
import { isSameTemplate } from "../../../shared/cluster/tasks/task-dirty.ts";
import {
  isInPhase,
  isServing,
  isWanted,
  replacesServingTask,
} from "../../../shared/cluster/tasks/task-lifecycle.ts";
import { holdsRoom } from "../../scheduler/node-info.ts";
import { awaitsNodeIn } from "../placement/failover.ts";
import { isDirty, type ServiceContext } from "../service-context.ts";
import { restartPolicyOf } from "../slots/restart-policy.ts";
import type { Slot } from "../slots/slots.ts";
import { isRefused, lacksRoom } from "./missing-room.ts";
import type { Proof } from "./proof.ts";

export interface JudgedSlot {
  readonly slot: Slot;
  readonly proof: Proof;
}

/** The parallelism, less the slots whose turn is not over. */
export function freeTurns(context: ServiceContext, judged: readonly JudgedSlot[]): number {
  if (context.awaitsDependencies) return 0;
  const resting = judged.filter(({ proof }) => isInUpdateDelay(context, proof));
  return parallelismOf(context.service) - awaitedTasks(context, judged).length - resting.length;
}

/** The task for whose start the update waits. A restart in a slot that has passed or failed delays nothing. */
function awaitedIn(context: ServiceContext, { slot, proof }: JudgedSlot): Task | undefined {
  if (proof.kind === "untried" || proof.kind === "failed") return undefined;
  const isAbsent = (task: Task) => presenceIn(context.nodes, task) === "absent";
  if (proof.kind === "starting")
    return isAbsent(proof.task) && staysAbsent(context, proof.task) ? undefined : proof.task;
  return slot.wanted.find(
    (task) =>
      isInPhase(task, "pending", "starting") &&
      task.orchestration?.notBefore === undefined &&
      !isDirty(context, task) &&
      !isAbsent(task),
  );
}

/** Whether the slot of a task on an absent node gets no other task for now. The update continues without it. */
function staysAbsent(context: ServiceContext, task: Task): boolean {
  if (task.slot === undefined) return true;
  return (
    !isInPhase(task, "pending", "starting") &&
    (awaitsNodeIn(context, task) || restartPolicyOf(task).condition === "none")
  );
}

/** Whether the update's delay after the slot's start or failure still lasts. */
function isInUpdateDelay({ service, deadlines }: ServiceContext, proof: Proof): boolean {
  if (proof.kind !== "monitored" && proof.kind !== "failed") return false;
  const { id, orchestration, updatedAt } = proof.task;
  const sinceMs = Date.parse(orchestration?.runningAt ?? updatedAt);
  return !deadlines.reached(id, sinceMs, millisecondsOf(configOf(service).delay ?? 0));
}

/** The tasks for whose start the update waits, without those that would have no node without the update either. */
export function awaitedTasks(
  context: ServiceContext,
  judged: readonly JudgedSlot[],
): readonly Task[] {
  const awaited = judged.flatMap((each) => {
    const task = awaitedIn(context, each);
    return task === undefined ? [] : { task, isPassable: isPassable(context, each.slot, task) };
  });
  const passes = awaited.some((each) => each.isPassable) && mayPassSlots(context, judged);
  return awaited.filter((each) => !(passes && each.isPassable)).map(({ task }) => task);
}

/** The update does not pass a slot that has a node, or after it has stopped its serving task on a node that remains. */
function isPassable(context: ServiceContext, { tasks, wanted }: Slot, task: Task): boolean {
  const hasNode = (other: Task) =>
    holdsRoom(other) && presenceIn(context.nodes, other) !== "absent";
  if (!isRefused(task) || wanted.some(hasNode)) return false;
  const hasCostTask =
    replacesServingTask(task) && task.specVersion.index === context.service.specVersion.index;
  const left = tasks.findLast(({ nodeID }) => nodeID !== undefined)?.nodeID;
  const isNodeLost = left !== undefined && !canHostTasks(context.nodes.get(left));
  return (!hasCostTask || isNodeLost) && lacksRoom(context, task);
}

/**
 * If no node has taken the version, the version itself may be the cause. Its turn stops no serving task then, but it would
 * stop an old task that is about to start.
 */
function mayPassSlots(context: ServiceContext, judged: readonly JudgedSlot[]): boolean {
  const isPlaced = (task: Task) =>
    isTaskStateAtLeast(task.status.state, "assigned") && !isDirty(context, task);
  const isStarting = (task: Task) =>
    isInPhase(task, "pending", "starting") &&
    presenceIn(context.nodes, task) !== "absent" &&
    !lacksRoom(context, task);
  return (
    judged.some(({ slot }) => slot.tasks.some(isPlaced)) ||
    !judged.some(({ slot, proof }) => proof.kind === "untried" && slot.wanted.some(isStarting))
  );
}

/** The slots with least to lose come first: those that do not serve, then those with an abandoned update's version. */
export function inOrderOfTurns(
  { service, nodes }: ServiceContext,
  slots: readonly Slot[],
): readonly Slot[] {
  const stable = (service.previousSpec ?? service.spec).taskTemplate;
  const {
    broken = [],
    unproven = [],
    proven = [],
  } = Object.groupBy(slots, ({ wanted }) => {
    if (!wanted.some((task) => isServing(task, nodes))) return "broken";
    return wanted.every(({ spec }) => isSameTemplate(stable, spec)) ? "proven" : "unproven";
  });
  return broken.concat(unproven, proven);
}

/**
 * Whether new slots have to wait until the old tasks are replaced. With start-first, a service with a limit for each
 * node needs a free node for that, and the new slots could take the last one.
 */
export function postponesVacancies(context: ServiceContext, tasks: readonly Task[]): boolean {
  return (
    needsSpareNodes(context.service) &&
    tasks.some((task) => isWanted(task) && isDirty(context, task))
  );
}

export function needsSpareNodes(service: Service): boolean {
  const { mode, taskTemplate, endpointSpec } = service.spec;
  if (
    mode.global !== undefined ||
    isStopFirst(service) ||
    service.updateStatus?.state !== "updating"
  )
    return false;
  const hasHostPort = endpointSpec?.ports.some(
    ({ publishMode, publishedPort }) => publishMode === "host" && publishedPort,
  );
  return hasHostPort === true || Boolean(taskTemplate.placement?.maxReplicas);
}
