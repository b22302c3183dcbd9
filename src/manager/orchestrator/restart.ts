/**
 * Replaces tasks that have ended or may not stay on their node, in the same slot. The new task waits in the desired
 * state READY until its delay is over and its predecessor has stopped.
 */

import { unreachable } from "../../base/assert.ts";
import { defined, present } from "../../base/data/defined.ts";
import { millisecondsOf } from "../../base/text/duration.ts";
import {
  isJob,
  isTerminal,
  type RestartPolicy,
  type Service,
  type Task,
  type TaskState,
} from "../../shared/cluster/objects.ts";
import { isOneShot } from "../../shared/cluster/services/one-shot.ts";
import { DEFAULT_RESTART_DELAY_MS } from "../../shared/cluster/services/service-defaults.ts";
import { keepsData } from "../../shared/cluster/tasks/failover.ts";
import { stopMsMaxOf } from "../../shared/cluster/tasks/stop-times.ts";
import { hasLeft, isSucceededAtOnce, isWanted } from "../../shared/cluster/tasks/task-lifecycle.ts";
import { mayFollow, withoutRepeats } from "./jobs/one-shot-successors.ts";
import { handoverOf, lastToLeave } from "./placement/drain-handover.ts";
import { atHomeOf, isWaiting } from "./placement/failover.ts";
import { countsAfter, keptCounts } from "./restart-counts.ts";
import {
  isStopFirst,
  newTask,
  type PlacementRules,
  type ServiceContext,
} from "./service-context.ts";
import {
  byAge,
  changedTasks,
  hasEnded,
  hasStopped,
  isOutOfReach,
  type Slot,
  slotKeyOf,
  slotsOf,
  withDesiredState,
} from "./slots.ts";
import { keptPorts } from "./updates/awaited-ports.ts";
import { successorContext } from "./updates/kept-version.ts";
import { isDirty } from "./updates/unavailable-tasks.ts";

/** A node that has returned reports the state of its tasks within this time. */
const RETURN_MS_MAX = 60_000;

/** Whether the restart policy requests another task after this one has ended. */
export function shouldRestart(task: Task): boolean {
  const { condition, maxAttempts, window } = policyOf(task);
  if (condition === "none") return false;
  if (condition === "on-failure" && task.status.state === "complete") return false;
  if (!maxAttempts || task.status.interrupted === true) return true;
  const restarts = task.orchestration?.restarts ?? [];
  if (!window) return restarts.length < maxAttempts;
  // The window ends when this task ended, not now, so that a slot that was given up stays given up. Later attempts were
  // recorded before the clock was set back.
  const end = Date.parse(task.updatedAt);
  const isWithin = (at: number) => at > end - millisecondsOf(window) && at <= end;
  return restarts.filter((time) => isWithin(Date.parse(time))).length < maxAttempts;
}

/** Whether the slot has ended by its policy: no task runs, and none should follow. */
export function isSettled({ tasks, wanted }: Slot, service: Service): boolean {
  const last = tasks.at(-1);
  if (wanted.length > 0 || last === undefined) return false;
  // A rollback restarts slots that ended before it.
  const isBefore = last.specVersion.index !== service.specVersion.index;
  const isRollback = service.updateStatus?.state === "rollback_started";
  return !shouldRestart(last) && !(isRollback && isBefore);
}

/** Stops tasks that have ended or have to leave, and creates their successors. */
export function restartStep(
  context: ServiceContext,
  known: readonly Task[],
  rules: PlacementRules,
): readonly Task[] {
  const tasks = changedTasks(known, (task) => noteAway(context, task));
  let slots: ReadonlyMap<string, Slot> | undefined;
  const slotOf = (task: Task) => {
    slots ??= new Map(slotsOf(tasks).map((slot) => [slotKeyOf(slot.tasks[0] as Task), slot]));
    return slots.get(slotKeyOf(task));
  };
  const last = lastToLeave(context, tasks, rules);
  const planned = changedTasks(tasks, (task) => {
    if (!isWanted(task) || task === last) return task;
    const leaving = rules.mustLeave(task);
    // A task that ended on an absent node is replaced when the node returns.
    if (!leaving && (!hasEnded(task) || isOutOfReach(task, context.nodes))) return task;
    if (!leaving && !isDelayOver(context, task)) return task;
    const over: Task = { ...task, desiredState: "shutdown" };
    const slot = slotOf(task);
    if (slot === undefined || !rules.mayReplace(task)) {
      return hasEnded(task) ? over : withoutAttempts(over);
    }
    if (leaving) return leave(context, task, slot, rules);
    if (isCovered(context, task, slot, rules)) return over;
    if (hasEndedWithNode(task)) return [over, atHomeOf(task, moved(context, task, slot, "ready"))];
    return shouldRestart(task) ? [over, atHomeOf(task, restarted(context, task, slot))] : over;
  });
  return withoutRepeats(context, planned);
}

/** Marks a task whose node is away. The mark is removed after the task has run for a while on the returned node. */
function noteAway({ nodes, deadlines }: ServiceContext, task: Task): Task {
  if (!isWanted(task)) return task;
  const { wasAway = false, ...rest } = task.orchestration ?? {};
  if (isOutOfReach(task, nodes)) {
    return wasAway ? task : { ...task, orchestration: { ...rest, wasAway: true } };
  }
  const node = nodes.get(task.nodeID ?? "");
  if (!wasAway || hasEnded(task) || node === undefined) return task;
  const isSettled = deadlines.reached(task.id, Date.parse(node.updatedAt), RETURN_MS_MAX);
  return isSettled ? { ...task, orchestration: rest } : task;
}

/**
 * Whether the task ended because its host was away. It then starts again at once, and that does not count as an
 * attempt. A one-shot task that is complete has done its work meanwhile.
 */
function hasEndedWithNode(task: Task): boolean {
  if (task.status.state === "complete" && isOneShot(task)) return false;
  return task.orchestration?.wasAway === true && policyOf(task).condition !== "none";
}

/** Removes the task from a node where it may not stay, at once or after its successor runs. */
function leave(
  context: ServiceContext,
  task: Task,
  slot: Slot,
  rules: PlacementRules,
): Task | readonly Task[] {
  const over: Task = { ...task, desiredState: "shutdown" };
  if (policyOf(task).condition === "none") return mayEndThere(context, task) ? task : over;
  if (task.status.state === "complete" && isOneShot(task)) return over;
  const end = isOutOfReach(task, context.nodes) ? endOfReplacement(slot) : undefined;
  if (end !== undefined) return end === "complete" ? over : task;
  const handover = handoverOf(context, task, slot, rules);
  switch (handover) {
    case "begin":
      return [task, moved(context, task, slot, isOneShot(task) ? "ready" : "running")];
    case "wait":
      return task;
    case "stop":
      return over;
    case "move":
      return [over, moved(context, task, slot, "ready")];
    default:
      return unreachable(handover);
  }
}

/**
 * The task has no successor, so stopping it gains nothing. It continues after a partition, and a job finishes on a
 * drained node, as in Docker.
 */
function mayEndThere({ nodes, service }: ServiceContext, task: Task): boolean {
  const node = nodes.get(task.nodeID ?? "");
  if (hasEnded(task) || node === undefined || hasLeft(node)) return false;
  return isJob(service.spec) || node.status.state === "down" || isOutOfReach(task, nodes);
}

/** How the last replacement of a task on an absent node has ended. Undefined while one runs or is about to. */
function endOfReplacement({ tasks }: Slot): TaskState | undefined {
  const last = tasks.at(-1);
  if (last === undefined || isWanted(last) || shouldRestart(last)) return undefined;
  const { state } = last.status;
  return isTerminal(state) && state !== "shutdown" ? state : undefined;
}

/** Starts tasks that wait in READY, after their delay is over and their predecessors have stopped. */
export function promoteStep(
  context: ServiceContext,
  tasks: readonly Task[],
  rules: Pick<PlacementRules, "mustLeave">,
): readonly Task[] {
  if (!tasks.some(({ desiredState }) => desiredState === "ready")) return tasks;
  // Earlier tasks of the slot, from before the service shrank and grew again. Two of them must not write the same
  // files, or do the same work.
  const removed = Map.groupBy(
    tasks.filter(
      (task) =>
        task.desiredState === "remove" &&
        (keepsData(task.spec) || isOneShotService(task) || isWaiting(context, task)),
    ),
    slotKeyOf,
  );
  const waiting = new Set(
    slotsOf(tasks)
      .flatMap((slot) => slot.wanted.map((task) => ({ task, slot })))
      .filter(({ task }) => task.desiredState === "ready")
      .filter(({ task }) => isDelayOver(context, task))
      .filter(({ task, slot }) => {
        const before = [...slot.tasks, ...(removed.get(slotKeyOf(task)) ?? [])];
        return isSlotFree(context, task, { ...slot, tasks: before }, rules);
      })
      .map(({ task }) => task),
  );
  return withDesiredState(tasks, waiting, "running");
}

/** Jobs have their own rules, in earlier-runs.ts. */
function isOneShotService(task: Task): boolean {
  return task.jobIteration === undefined && isOneShot(task);
}

/** Whether the delay after a failure is over. */
export function isDelayOver({ deadlines }: ServiceContext, task: Task): boolean {
  const notBefore = task.orchestration?.notBefore;
  if (notBefore === undefined) return true;
  const createdMs = Date.parse(task.createdAt);
  return deadlines.reached(task.id, createdMs, Date.parse(notBefore) - createdMs);
}

function isSlotFree(
  context: ServiceContext,
  task: Task,
  slot: Slot,
  { mustLeave }: Pick<PlacementRules, "mustLeave">,
): boolean {
  const { deadlines, nodes, service } = context;
  if (task.orchestration?.isAtHome === true && isOutOfReach(task, nodes)) return false;
  if (slot.tasks.some((other) => other !== task && isWaiting(context, other))) return false;
  if (isOneShotService(task) && !mayFollow(context, task, slot)) return false;
  // A task that is being updated continues until its replacement is prepared.
  const goesOn = (other: Task) =>
    isDirty(context, other) &&
    (!isDirty(context, task) || byAge(other, task) < 0) &&
    !hasEnded(other) &&
    !isOutOfReach(other, nodes) &&
    !mustLeave(other);
  if (isStopFirst(service) && slot.wanted.some(goesOn)) return false;
  const stopping = slot.tasks.filter((other) => !isWanted(other) && !hasStopped(other, nodes));
  const stopMs = stopping.map(stopMsMaxOf).reduce((a, b) => Math.max(a, b), 0);
  // Counts from the last change and not from the creation, since the image may have taken longer than the limit.
  return stopping.length === 0 || deadlines.reached(task.id, Date.parse(task.updatedAt), stopMs);
}

/** Whether another task of the slot does the work and will continue. Tasks on absent nodes do not count. */
function isCovered(
  context: ServiceContext,
  task: Task,
  slot: Slot,
  { mustLeave }: PlacementRules,
): boolean {
  const others = slot.wanted.filter(
    (other) => other.id !== task.id && !hasEnded(other) && !isOutOfReach(other, context.nodes),
  );
  return others.some(
    (other) => isDirty(context, task) || (!isDirty(context, other) && !mustLeave(other)),
  );
}

/**
 * The successor of an ended task. Its delay begins now, and the attempt is recorded if attempts are limited. An
 * interruption is no attempt.
 */
export function restarted(
  planning: ServiceContext,
  task: Task,
  { slotOrNode }: Pick<Slot, "slotOrNode">,
): Task {
  const context = successorContext(planning, task);
  const { deadlines, service } = context;
  const delayMs = restartDelayMsOf(task);
  const isAwaited = isSucceededAtOnce(task);
  const notBefore = new Date(deadlines.nowMs + delayMs).toISOString();
  const maxAttempts = service.spec.taskTemplate.restartPolicy?.maxAttempts ?? 0;
  const earlier = attemptsOf(context, task) ?? [];
  const attempts = task.status.interrupted === true ? earlier : [...earlier, deadlines.now];
  // More recorded attempts would not change the result.
  const restarts = maxAttempts > 0 ? attempts.slice(-maxAttempts) : undefined;
  return newTask(context, slotOrNode, {
    desiredState: "ready",
    orchestration: {
      origin: "restart",
      notBefore,
      ...countsAfter(context, task),
      ...keptPorts(task),
      ...defined({ restarts }),
      ...present({ isAwaited }),
    },
  });
}

function restartDelayMsOf(task: Task): number {
  if (isSucceededAtOnce(task)) return 0;
  const { delay } = policyOf(task);
  return delay === undefined ? DEFAULT_RESTART_DELAY_MS : millisecondsOf(delay);
}

/** The attempts that count for the successor. A new version of the spec begins with none. */
function attemptsOf({ service }: ServiceContext, task: Task): readonly string[] | undefined {
  const isSameSpec = task.specVersion.index === service.specVersion.index;
  return isSameSpec ? task.orchestration?.restarts : undefined;
}

/** Removes the recorded attempts, so that a returned node may start the task again. */
function withoutAttempts(task: Task): Task {
  if (task.orchestration?.restarts === undefined) return task;
  const { restarts: _restarts, ...orchestration } = task.orchestration;
  return { ...task, orchestration };
}

/** The successor of a task that has to leave its node. This does not count as an attempt. */
export function moved(
  planning: ServiceContext,
  task: Task,
  { slotOrNode }: Pick<Slot, "slotOrNode">,
  desiredState: "ready" | "running",
): Task {
  const context = successorContext(planning, task);
  const notBefore = task.orchestration?.notBefore;
  const restarts = attemptsOf(context, task);
  // An incomplete delay starts again, since the clock may have changed and the rest is unknown.
  const isDelayed = notBefore !== undefined && !isDelayOver(context, task);
  const delayMs = isDelayed ? Date.parse(notBefore) - Date.parse(task.createdAt) : 0;
  return newTask(context, slotOrNode, {
    desiredState,
    orchestration: {
      origin: "move",
      ...keptCounts(context, task),
      ...keptPorts(task),
      ...(isDelayed
        ? { notBefore: new Date(context.deadlines.nowMs + delayMs).toISOString() }
        : {}),
      ...defined({ restarts }),
    },
  });
}

function policyOf(task: Task): RestartPolicy {
  return task.spec.restartPolicy ?? {};
}
