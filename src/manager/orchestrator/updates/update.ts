/**
 * Rolling updates and rollbacks. Slots whose task does not match the service are replaced, a limited number at a time,
 * and monitored for failures. `updateStatus` shows the progress. All state is in the store, so an update continues
 * after a restart of the daemon.
 */

import { defined, present } from "../../../base/data/defined.ts";
import { millisecondsOf } from "../../../base/text/duration.ts";
import { meetsExpressions } from "../../../shared/cluster/nodes/constraints.ts";
import {
  isTaskStateAtLeast,
  isTerminal,
  isUnderWay,
  type Service,
  type Task,
  type UpdateConfig,
  type UpdateStatus,
} from "../../../shared/cluster/objects.ts";
import { restoredSpec } from "../../../shared/cluster/services/scale-labels.ts";
import { DEFAULT_MONITOR_MS } from "../../../shared/cluster/services/service-defaults.ts";
import { isWanted } from "../../../shared/cluster/tasks/task-lifecycle.ts";
import { atHomeOf, isWaiting, mayReclaim } from "../placement/failover.ts";
import { isSettled, shouldRestart } from "../restart.ts";
import { configOf, NEW_TASKS_MAX, newTask, type ServiceContext } from "../service-context.ts";
import {
  changedTasks,
  isOutOfReach,
  isRunning,
  isServing,
  type Slot,
  slotsOf,
  withDesiredState,
} from "../slots.ts";
import { isOverdue, lackText, noteAwaitedPorts, portsToAwait } from "./awaited-ports.ts";
import {
  isComing,
  isDirty,
  isDue,
  replacesUnschedulable,
  unavailableCount,
} from "./unavailable-tasks.ts";

/** An update pauses after this if it needs a node whose daemon or Engine is away while its task continues. */
const STALL_MS_MAX = 60_000;

export interface UpdatePlan {
  readonly tasks: readonly Task[];
  readonly service: Service;
}

/** The present state of an update. */
interface Progress {
  readonly config: UpdateConfig;
  /** Slots that are not replaced yet. */
  readonly dirty: readonly Slot[];
  /** Replacements made by this update. */
  readonly made: readonly Task[];
  /** New tasks that do not listen where the old ones did. */
  readonly overdue: readonly Task[];
}

/** The next step of the service's update. `mayUpdate` excludes slots that must not change now. */
export function updateStep(
  context: ServiceContext,
  tasks: readonly Task[],
  mayUpdate: (slot: Slot) => boolean,
): UpdatePlan {
  const noted = noteRunning(context, noteAwaitedPorts(context, tasks));
  const unchanged = { tasks: noted, service: context.service };
  if (isPaused(context.service.updateStatus)) return unchanged;
  const service = started(context, noted, mayUpdate);
  if (service === undefined) return unchanged;
  const progress = progressOf({ ...context, service }, noted, mayUpdate);
  const judged = judge({ ...context, service }, progress);
  if (judged.updateStatus?.state !== service.updateStatus?.state)
    return { tasks: noted, service: judged };
  const stall = isUnderWay(judged.updateStatus) ? stallOf(context, noted, progress) : undefined;
  if (stall !== undefined) return { tasks: noted, service: paused(judged, stall) };
  return advance({ ...context, service: judged }, noted, progress);
}

/** Why the update cannot continue: each slot in its way has a task with a wait, which runs on a node that cannot stop it. */
function stallOf(
  context: ServiceContext,
  tasks: readonly Task[],
  { dirty, made }: Progress,
): string | undefined {
  const { nodes, deadlines } = context;
  const isStuck = (task: Task) =>
    isWaiting(context, task) &&
    !isOutOfReach(task, nodes) &&
    deadlines.hasLasted(task.nodeID ?? "", STALL_MS_MAX);
  const begun = new Set(made.filter(isComing).map(({ slot }) => slot));
  const next =
    begun.size === 0 ? dirty : slotsOf(tasks).filter((slot) => begun.has(slot.tasks[0]?.slot));
  const stuck = next[0]?.tasks.find(isStuck);
  if (stuck === undefined || !next.every((slot) => slot.tasks.some(isStuck))) return undefined;
  const name = nodes.get(stuck.nodeID ?? "")?.description?.hostname ?? stuck.nodeID;
  return `update paused: node ${name} cannot stop task ${stuck.id}, which must not run twice. Start or unlock the node's daemon and Engine, or drain the node. Then repeat the update`;
}

/** The service with an update in progress. Undefined if no task is out of date. */
function started(
  context: ServiceContext,
  tasks: readonly Task[],
  mayUpdate: (slot: Slot) => boolean,
): Service | undefined {
  const { service, deadlines } = context;
  if (isUnderWay(service.updateStatus)) return service;
  const dirty = dirtySlots(context, tasks, mayUpdate);
  if (dirty.length === 0) return undefined;
  // Tasks that are found out of date after an update are replaced without a new status.
  if (service.updateStatus !== undefined) return service;
  const updateStatus: UpdateStatus = {
    state: "updating",
    startedAt: deadlines.now,
    message: "update in progress",
  };
  return { ...service, updateStatus };
}

function progressOf(
  context: ServiceContext,
  tasks: readonly Task[],
  mayUpdate: (slot: Slot) => boolean,
): Progress {
  return {
    config: configOf(context.service),
    dirty: dirtySlots(context, tasks, mayUpdate),
    made: tasks.filter((task) => isReplacement(context.service, task)),
    overdue: tasks.filter((task) => hasMissedPorts(context.service, task)),
  };
}

/** Counts failures. Above the ratio the update is paused or rolled back. */
function judge(context: ServiceContext, { config, dirty, made, overdue }: Progress): Service {
  const { service } = context;
  const status = service.updateStatus;
  if (config.failureAction === "continue" || status === undefined || !isUnderWay(status)) {
    return service;
  }
  const known = status.failedTasks ?? [];
  const failed = new Set([...made.filter((task) => hasFailedEarly(task, config)), ...overdue]);
  const fresh = [...failed].filter(({ id }) => !known.includes(id));
  const latest = fresh.at(-1);
  if (latest === undefined) return service;
  const failedTasks = [...known, ...fresh.map(({ id }) => id)];
  const total = new Set(made.map(({ slot, nodeID }) => slot ?? nodeID)).size + dirty.length;
  const counted = { ...service, updateStatus: { ...status, failedTasks } };
  if (failedTasks.length / total <= (config.maxFailureRatio ?? 0)) return counted;
  return afterFailure(context, counted, latest);
}

/** The service after this task has failed its update: paused or rolled back. */
export function afterFailure(context: ServiceContext, service: Service, task: Task): Service {
  const cause = isOverdue(task) ? lackText(task) : undefined;
  const dueTo = withCause(`due to failure or early termination of task ${task.id}`, cause);
  const isRollback = service.updateStatus?.state === "rollback_started";
  if (configOf(service).failureAction !== "rollback")
    return paused(service, `update paused ${dueTo}`);
  if (isRollback) return paused(service, `rollback paused ${dueTo}`);
  return rolledBack(context, service, dueTo, cause);
}

/** Docker's text comes first. */
function withCause(text: string, cause: string | undefined): string {
  return cause === undefined ? text : `${text}: ${cause}`;
}

function rolledBack(
  { nextVersion }: ServiceContext,
  service: Service,
  dueTo: string,
  cause: string | undefined,
): Service {
  // The credentials are for the new image's registry.
  const { previousSpec, previousRegistryAuth, registryAuth: _, updateStatus, ...rest } = service;
  if (previousSpec === undefined) return paused(service, `update paused ${dueTo}`);
  const startedAt = updateStatus?.startedAt;
  return {
    ...rest,
    spec: restoredSpec(service.spec, previousSpec),
    ...defined({ registryAuth: previousRegistryAuth }),
    specVersion: { index: nextVersion },
    updateStatus: {
      state: "rollback_started",
      message: `update rolled back ${dueTo}`,
      ...defined({ startedAt, cause }),
    },
  };
}

function paused(service: Service, message: string): Service {
  const status = service.updateStatus;
  const state = status?.state === "rollback_started" ? "rollback_paused" : "paused";
  return { ...service, updateStatus: { ...status, state, message } };
}

/** Replaces as many slots as allowed at once. After the last one was monitored, the update is complete. */
function advance(context: ServiceContext, tasks: readonly Task[], progress: Progress): UpdatePlan {
  const { config, dirty, made } = progress;
  const { service, deadlines } = context;
  // Includes tasks of an earlier spec with the same task template, as after scaling.
  const replacements = tasks.filter(
    (task) => task.orchestration?.origin === "update" && !isDirty(context, task),
  );
  if (dirty.length > 0) {
    if (context.mustWait) return { tasks, service };
    const delayMs = millisecondsOf(config.delay ?? 0);
    const resting = replacements.filter(
      (task) => !deadlines.reached(task.id, finishedMs(task) ?? 0, delayMs),
    );
    const atOnceMax = config.parallelism || Number.POSITIVE_INFINITY;
    const room = atOnceMax - unavailableCount(context, tasks) - resting.length;
    const serves = ({ wanted }: Slot) => wanted.some((task) => isServing(task, context.nodes));
    const free = dirty.filter((slot) => !slot.tasks.some((task) => isWaiting(context, task)));
    const brokenFirst = free.sort((a, b) => Number(serves(a)) - Number(serves(b)));
    const chosen = brokenFirst.slice(0, Math.max(0, Math.min(room, NEW_TASKS_MAX)));
    return { tasks: replaceSlots(context, tasks, chosen, config), service };
  }
  const status = service.updateStatus;
  if (
    replacements.some((task) => isDue(context, task)) ||
    status === undefined ||
    !isUnderWay(status)
  ) {
    return { tasks, service };
  }
  const monitorMs =
    config.monitor === undefined ? DEFAULT_MONITOR_MS : millisecondsOf(config.monitor);
  const lastMs = made.map((task) => finishedMs(task) ?? 0).reduce((a, b) => Math.max(a, b), 0);
  if (!deadlines.reached(service.id, lastMs, monitorMs)) return { tasks, service };
  return { tasks, service: completed(service, status, deadlines.now) };
}

function completed(service: Service, status: UpdateStatus, now: string): Service {
  const isRollback = status.state === "rollback_started";
  const { failedTasks: _failedTasks, cause, ...shown } = status;
  return {
    ...service,
    updateStatus: {
      ...shown,
      state: isRollback ? "rollback_completed" : "completed",
      message: isRollback ? withCause("rollback completed", cause) : "update completed",
      completedAt: now,
    },
  };
}

function replaceSlots(
  context: ServiceContext,
  tasks: readonly Task[],
  slots: readonly Slot[],
  { order }: UpdateConfig,
): readonly Task[] {
  const startFirst = order === "start-first";
  const old = new Set(
    slots
      .flatMap(({ wanted }) =>
        startFirst
          ? supersededEarly(wanted)
          : wanted.filter((task) => isIdle(context, task, wanted)),
      )
      .filter((task) => !mayReclaim(context, task)),
  );
  const awaited = slots.length === 0 ? {} : portsToAwait(context, tasks);
  const added = slots.map(({ slotOrNode, wanted }) => {
    const isUnschedulable = replacesUnschedulable(context, tasks, wanted);
    const returned = wanted.find((task) => keepsHome(context, task));
    const replacement = newTask(context, slotOrNode, {
      // With stop-first it starts after its predecessor has stopped.
      desiredState: startFirst ? "running" : "ready",
      orchestration: {
        origin: "update",
        ...awaited,
        ...present({ isExcused: isUnschedulable }),
      },
    });
    return atHomeOf(returned, replacement);
  });
  return [...withDesiredState(tasks, old, "shutdown"), ...added];
}

/** An update must not separate a task from the data for which it has just waited, unless a constraint requires that. */
function keepsHome({ nodes, service }: ServiceContext, task: Task): boolean {
  const node = nodes.get(task.nodeID ?? "");
  if (node === undefined || isOutOfReach(task, nodes)) return false;
  if (task.orchestration?.wasAway !== true && isRunning(task)) return false;
  return meetsExpressions(service.spec.taskTemplate.placement?.constraints, node);
}

/**
 * Whether the task can stop before its replacement is prepared. A serving task cannot, because pulling the image may
 * take minutes. If no task of the slot serves, a task that is about to serve continues as well.
 */
function isIdle({ nodes }: ServiceContext, task: Task, wanted: readonly Task[]): boolean {
  const serves = (each: Task) => isServing(each, nodes);
  const isNext = isComing(task) && isTaskStateAtLeast(task.status.state, "ready");
  return !serves(task) && (!isNext || wanted.some(serves));
}

/**
 * With start-first, the old tasks that can stop at once because they do not serve. These are tasks without a node, and an
 * earlier update's replacements that do not run yet. The new ones may need their room.
 */
function supersededEarly(wanted: readonly Task[]): readonly Task[] {
  const hasNode = ({ status }: Task) => isTaskStateAtLeast(status.state, "assigned");
  const isNeeded = wanted.some(isRunning) ? isRunning : hasNode;
  return wanted.filter((task) => !isNeeded(task));
}

function dirtySlots(
  context: ServiceContext,
  tasks: readonly Task[],
  mayUpdate: (slot: Slot) => boolean,
): readonly Slot[] {
  return slotsOf(tasks).filter((slot) => {
    if (!mayUpdate(slot)) return false;
    const last = slot.tasks.at(-1);
    if (last !== undefined && hasGivenUp(context, last)) return false;
    if (slot.wanted.length > 0) return slot.wanted.every((task) => isDirty(context, task));
    return last !== undefined && isSettled(slot, context.service) && isDirty(context, last);
  });
}

/**
 * Whether the task matches the service, has ended, and is not restarted. Its predecessor continues, since another
 * attempt would end the same way.
 */
function hasGivenUp(context: ServiceContext, task: Task): boolean {
  const { state } = task.status;
  const hasEnded = !isWanted(task) && isTerminal(state) && state !== "shutdown";
  return hasEnded && !isDirty(context, task) && !shouldRestart(task);
}

/** Records when each replacement was first seen running. Its monitoring time and the update's delay begin then. */
function noteRunning(
  { service, deadlines }: ServiceContext,
  tasks: readonly Task[],
): readonly Task[] {
  const isNewlyRunning = (task: Task) =>
    isReplacement(service, task) && isRunning(task) && task.orchestration?.runningAt === undefined;
  const noted = { origin: "update", runningAt: deadlines.now } as const;
  return changedTasks(tasks, (task) =>
    isNewlyRunning(task) ? { ...task, orchestration: { ...task.orchestration, ...noted } } : task,
  );
}

/** Whether the present update needs this task to count failures and delays. */
export function isOfUpdateUnderWay(service: Service, task: Task): boolean {
  return isUnderWay(service.updateStatus) && isReplacement(service, task);
}

function isReplacement(service: Service, task: Task): boolean {
  return (
    task.orchestration?.origin === "update" && task.specVersion.index === service.specVersion.index
  );
}

/** The successor of a replacement counts if that has lost its node. After a failure the slot has counted already. */
function hasMissedPorts({ specVersion }: Service, task: Task): boolean {
  const isOwn = task.specVersion.index === specVersion.index;
  return isOverdue(task) && isOwn && task.orchestration?.origin !== "restart";
}

/** The time at which the task started running, or ended without running. Undefined before that. */
function finishedMs(task: Task): number | undefined {
  const { runningAt } = task.orchestration ?? {};
  if (runningAt !== undefined) return Date.parse(runningAt);
  return isTerminal(task.status.state) ? Date.parse(task.updatedAt) : undefined;
}

/**
 * Whether the task ended by itself before it ran, or within the monitoring time after that. An unhealthy task counts,
 * since its stop may take long.
 */
function hasFailedEarly(task: Task, { monitor }: UpdateConfig): boolean {
  const { state, unhealthy = false } = task.status;
  // `shutdown` is the state after a requested stop.
  if (!(isTerminal(state) || unhealthy) || state === "shutdown") return false;
  const { runningAt, wasAway } = task.orchestration ?? {};
  // The task ended with its host.
  if (wasAway === true) return false;
  if (runningAt === undefined) return true;
  const monitorMs = monitor === undefined ? DEFAULT_MONITOR_MS : millisecondsOf(monitor);
  return Date.parse(task.updatedAt) - Date.parse(runningAt) <= monitorMs;
}

function isPaused(status: UpdateStatus | undefined): boolean {
  return status?.state === "paused" || status?.state === "rollback_paused";
}
