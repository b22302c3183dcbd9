/**
 * Begins, pauses, rolls back and completes an update, by the proofs of its slots. It changes no task. All state is in the
 * store, so an update continues under another leader.
 */

import { defined } from "../../../base/data/defined.ts";
import { presenceIn } from "../../../shared/cluster/nodes/node-state.ts";
import {
  isUnderWay,
  isUnfinished,
  type Service,
  type Task,
  type UpdateStatus,
} from "../../../shared/cluster/objects.ts";
import { restoredSpec } from "../../../shared/cluster/services/scale-labels.ts";
import { configOf } from "../../../shared/cluster/services/update-config.ts";
import { isInPhase } from "../../../shared/cluster/tasks/task-lifecycle.ts";
import { awaitsNodeIn } from "../placement/failover.ts";
import { isDirty, type ServiceContext } from "../service-context.ts";
import type { Slot } from "../slots/slots.ts";
import { isOverdue, lackText } from "./awaited-ports.ts";
import { awaitedTasks, freeTurns, type JudgedSlot } from "./pace.ts";
import { countsFailures, hasRecovered, isProvenByCheck, proofOf } from "./proof.ts";
import { withReleaseDefaults } from "./release-defaults.ts";
import { isOutdated } from "./turns.ts";

/** The time after which an update pauses if it needs a node whose daemon or Engine is away while its task continues. */
const STALL_MS_MAX = 60_000;

export interface Verdict {
  readonly service: Service;
  /** The number of outdated slots that may get the latest version in this plan. */
  readonly turns: number;
}

interface Progress {
  readonly judged: readonly JudgedSlot[];
  readonly outdated: readonly Slot[];
}

/** Judges the update by its slots. `hasVacancies` means that the service gets further slots in this plan. */
export function judgeUpdate(
  stored: ServiceContext,
  slots: readonly Slot[],
  hasVacancies: boolean,
): Verdict {
  const wanted = slots.flatMap((slot) => slot.wanted);
  const before = { ...stored, service: resumed(withReleaseDefaults(stored, wanted), wanted) };
  const halted = (service: Service) => ({ service, turns: 0 });
  const known = before.service.updateStatus;
  if (known !== undefined && isUnfinished(known) && !isUnderWay(known)) {
    const isOver = !slots.some((slot) => isOutdated(before, slot)) && hasRecovered(before, slots);
    return halted(isOver ? completed(before.service, known, before.deadlines.now) : before.service);
  }
  const outdated = slots.filter((slot) => isOutdated(before, slot));
  if (outdated.length === 0 && !isUnderWay(known)) return halted(before.service);
  const context = { ...before, service: begun(before) };
  const judged = slots.map((slot) => ({ slot, proof: proofOf(context, slot) }));
  // Tasks that are found out of date after an update are replaced without a new status.
  if (!isUnderWay(context.service.updateStatus))
    return { service: context.service, turns: freeTurns(context, judged) };
  const service = withFailures(context, { judged, outdated });
  if (service.updateStatus?.state !== context.service.updateStatus?.state) return halted(service);
  const overdue = wanted.find((task) => isOverdue(task) && !isDirty(context, task));
  if (overdue !== undefined) return halted(pausedFor(service, overdue));
  const stall = stallOf(context, { judged, outdated });
  if (stall !== undefined) return halted(paused(service, stall));
  if (outdated.length > 0) return { service, turns: freeTurns(context, judged) };
  return halted(hasVacancies ? service : concluded({ ...context, service }, judged));
}

export function begun({ service, deadlines }: ServiceContext): Service {
  return service.updateStatus === undefined
    ? { ...service, updateStatus: updateInProgress(deadlines.now) }
    : service;
}

export function updateInProgress(startedAt: string): UpdateStatus {
  return { state: "updating", startedAt, message: "update in progress" };
}

/** Counts the failed slots. Above the ratio the update is paused or rolled back. */
function withFailures(context: ServiceContext, { judged, outdated }: Progress): Service {
  const { service } = context;
  const status = service.updateStatus;
  if (status === undefined || !countsFailures(service)) return service;
  const known = new Set(status.failedTasks);
  const fresh = judged.flatMap(({ proof }) =>
    proof.kind === "failed" && !known.has(proof.task.id) ? proof.task : [],
  );
  const latest = fresh.at(-1);
  if (latest === undefined) return service;
  const failedTasks = [...known, ...fresh.map(({ id }) => id)];
  const tried = judged.filter(
    ({ proof }) => proof.kind !== "untried" && isOfUpdate(service, proof.task),
  );
  const ratio = failedTasks.length / Math.max(failedTasks.length, tried.length + outdated.length);
  const counted = { ...service, updateStatus: { ...status, failedTasks } };
  return ratio <= (configOf(service).maxFailureRatio ?? 0)
    ? counted
    : afterFailure(context, counted, latest);
}

function isOfUpdate({ specVersion }: Service, task: Task): boolean {
  return task.specVersion.index === specVersion.index;
}

/** Why the update cannot continue: each slot in its way has a task with a wait, which runs on a node that cannot stop it. */
function stallOf(context: ServiceContext, { judged, outdated }: Progress): string | undefined {
  const { nodes, deadlines } = context;
  const isStuck = (task: Task) =>
    awaitsNodeIn(context, task) &&
    presenceIn(nodes, task) !== "absent" &&
    deadlines.hasLasted(task.nodeID ?? "", STALL_MS_MAX);
  const starting = judged.filter(
    ({ proof }) => proof.kind === "starting" && isInPhase(proof.task, "pending", "starting"),
  );
  const next = starting.length === 0 ? outdated : starting.map(({ slot }) => slot);
  const stuck = next[0]?.tasks.find(isStuck);
  if (stuck === undefined || !next.every((slot) => slot.tasks.some(isStuck))) return undefined;
  const name = nodes.get(stuck.nodeID ?? "")?.description?.hostname ?? stuck.nodeID;
  return `update paused: node ${name} cannot stop task ${stuck.id}, which must not run twice. Start or unlock the node's daemon and Engine, or drain the node. Then repeat the update`;
}

/** Completes an update without outdated slots, once its version has been monitored in all slots that have room. */
function concluded(context: ServiceContext, judged: readonly JudgedSlot[]): Service {
  const { service, deadlines } = context;
  const { updateStatus: status, ...withoutStatus } = service;
  const isWatched = ({ proof }: JudgedSlot) =>
    proof.kind === "monitored" && !isProvenByCheck(service, proof.task);
  if (status === undefined || judged.some(isWatched)) return service;
  if (awaitedTasks(context, judged).length > 0) return service;
  const hasRun = judged.some(({ proof }) => proof.kind !== "untried" && proof.kind !== "starting");
  if (hasRun || status.state === "rollback_started")
    return completed(service, status, deadlines.now);
  // A service without tasks has no update, as in Docker.
  return judged.some(({ slot }) => slot.wanted.length > 0) ? service : withoutStatus;
}

function completed(service: Service, status: UpdateStatus, now: string): Service {
  const isRollback = status.state === "rollback_started" || status.state === "rollback_paused";
  const { failedTasks: _failedTasks, ...shown } = status;
  return {
    ...service,
    updateStatus: {
      ...shown,
      state: isRollback ? "rollback_completed" : "completed",
      message: isRollback ? "rollback completed" : "update completed",
      completedAt: now,
    },
  };
}

/** The service after this task has failed its update: paused or rolled back. */
export function afterFailure(context: ServiceContext, service: Service, task: Task): Service {
  const dueTo = dueToFailureOf(task);
  const isRollback = service.updateStatus?.state === "rollback_started";
  if (configOf(service).failureAction !== "rollback")
    return paused(service, `update paused ${dueTo}`);
  if (isRollback) return paused(service, `rollback paused ${dueTo}`);
  const failure = { specVersion: task.specVersion.index, error: errorOf(task) };
  return rolledBack(context, service, dueTo, { failure });
}

function errorOf({ status: { err, state, unhealthy } }: Task): string {
  if (err !== undefined) return err;
  return unhealthy === true ? "the new task is unhealthy" : `the new task has ended as ${state}`;
}

/** Docker's words for the task that has failed an update. */
function dueToFailureOf({ id }: Task): string {
  return `due to failure or early termination of task ${id}`;
}

/** The service while this task is overdue. A rollback could kill a migration, so the failure action does not apply. */
export function pausedFor(service: Service, task: Task): Service {
  const message = `update paused ${dueToFailureOf(task)}: ${lackText(task)}`;
  return paused(service, message, { awaitedTask: task.id });
}

/** Ends a pause for a task that is no longer overdue: it listens, has ended, or has left its slot. */
export function resumed(service: Service, tasks: readonly Task[]): Service {
  if (service.updateStatus?.awaitedTask === undefined) return service;
  const { awaitedTask, ...status } = service.updateStatus;
  if (status.state !== "paused" && status.state !== "rollback_paused")
    return { ...service, updateStatus: status };
  if (tasks.some((task) => task.id === awaitedTask && isOverdue(task))) return service;
  const progress =
    status.state === "paused"
      ? ({ state: "updating", message: "update in progress" } as const)
      : ({ state: "rollback_started", message: "rollback in progress" } as const);
  return { ...service, updateStatus: { ...status, ...progress } };
}

function rolledBack(
  { nextRevision }: ServiceContext,
  service: Service,
  dueTo: string,
  reasons: Pick<UpdateStatus, "failure">,
): Service {
  // The credentials are for the new image's registry.
  const { previousSpec, previousRegistryAuth, registryAuth: _, updateStatus, ...rest } = service;
  if (previousSpec === undefined) return paused(service, `update paused ${dueTo}`);
  const startedAt = updateStatus?.startedAt;
  return {
    ...rest,
    spec: restoredSpec(service.spec, previousSpec),
    ...defined({ registryAuth: previousRegistryAuth }),
    specVersion: { index: nextRevision },
    updateStatus: {
      state: "rollback_started",
      message: `update rolled back ${dueTo}`,
      ...defined({ startedAt }),
      ...reasons,
    },
  };
}

function paused(
  service: Service,
  message: string,
  wait: Pick<UpdateStatus, "awaitedTask"> = {},
): Service {
  const status = service.updateStatus;
  const state = status?.state === "rollback_started" ? "rollback_paused" : "paused";
  return { ...service, updateStatus: { ...status, state, message, ...wait } };
}
