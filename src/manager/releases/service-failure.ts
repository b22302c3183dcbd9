/** Decides whether a release's version of one service works, or has failed. Pure. */

import { defined, present } from "../../base/data/defined.ts";
import { isJob, type Service, type Task } from "../../shared/cluster/objects.ts";
import { canaryWaitOf } from "../../shared/cluster/services/canary.ts";
import { configOf } from "../../shared/cluster/services/update-config.ts";
import { isWanted } from "../../shared/cluster/tasks/task-lifecycle.ts";
import { deployStateOf } from "../causes/deploy-state.ts";
import { diagnoser } from "../causes/diagnosis.ts";
import { rollbackOf } from "../causes/services/update-causes.ts";
import { type Subject, subjectOf } from "../causes/subject.ts";
import { failureOf, logOf } from "../causes/tasks/task-failure.ts";
import { dueMsOf, isBetweenCrashes } from "../orchestrator/slots/restart-counts.ts";
import { shouldRestart } from "../orchestrator/slots/restart-policy.ts";
import { byAge, type Slot } from "../orchestrator/slots/slots.ts";
import { hasFailed } from "../orchestrator/slots/task-end.ts";
import { isOfLatestSpec } from "../orchestrator/start-order/dependencies.ts";
import { isSteady } from "../orchestrator/updates/proof.ts";
import type { Failure, KeptCause } from "../store/records/releases.ts";
import type { Snapshot } from "../store/store.ts";

/** The number of a replica's failures in a row that fail its release. */
const FAILURES_MAX = 3;
/**
 * The time within which a node reports a crashed task's last log lines. The verdict waits for them, because the undo may
 * remove the task.
 */
const OUTPUT_MS_MAX = 6_000;

/** Whether the tasks run the service's spec, or have completed it. Problems of its routes and nodes do not count. */
export function works(snapshot: Snapshot, service: Service, nowMs: number): boolean {
  if (deployStateOf(snapshot, service, { causes: [] }, nowMs) !== "done") return false;
  const { running } = subjectOf(snapshot, service, nowMs);
  // With the failure action `continue`, an update ends while an old task serves in place of a failing one.
  const isMeant = (task: Task) =>
    isOfLatestSpec(snapshot, service, task) || canaryWaitOf(service) !== undefined;
  const isSound = (task: Task) =>
    isMeant(task) && isSteady(service, task, nowMs) && !isBetweenCrashes(task, nowMs);
  return isJob(service.spec) || running.every(isSound);
}

export interface Trial {
  readonly snapshot: Snapshot;
  readonly nowMs: number;
  /** The time from which crashes count. Those of tasks that were due earlier do not. */
  readonly countsFromMs: number;
}

/**
 * The failure of the service's version. Undefined while the version may only be slow. `pauses`: the file has chosen that
 * failure action.
 */
export function failureIn(trial: Trial, service: Service, pauses: boolean): Failure | undefined {
  const reason = reasonOf(trial, subjectOf(trial.snapshot, service, trial.nowMs), pauses);
  if (reason === undefined) return undefined;
  const failed = trial.snapshot
    .tasksOfService(service.id)
    .filter((task) => hasFailed(task) && task.specVersion.index >= failedVersionOf(service))
    .sort(byAge);
  const last = failed.at(-1);
  if (last === undefined) return { service: service.spec.name, reason };
  if (failed.length === 1 && awaitsOutput(last, trial.nowMs)) return undefined;
  const { kind, problem } = failureOf(last);
  const task = { id: last.id, error: problem, ...present({ hasNoLog: kind === "cannot-start" }) };
  return { service: service.spec.name, reason, task, causes: causesOf(trial, service, failed) };
}

/** The version that has failed. A rollback that the file has asked for has already replaced it. */
function failedVersionOf({ specVersion, updateStatus }: Service): number {
  return updateStatus?.failure?.specVersion ?? specVersion.index;
}

function awaitsOutput(task: Task, nowMs: number): boolean {
  const { kind, output } = failureOf(task);
  return (
    kind === "crash" && output === undefined && nowMs - Date.parse(task.updatedAt) < OUTPUT_MS_MAX
  );
}

/**
 * The causes that the release keeps. They lack the advice to restart, which would start the earlier version after the undo.
 * The last task's log may not have arrived, so that of an earlier one stands in for it.
 */
function causesOf(
  { snapshot, nowMs }: Trial,
  service: Service,
  failed: readonly Task[],
): readonly KeptCause[] {
  const own = diagnoser(
    snapshot,
    nowMs,
  )(service).causes.filter(
    ({ kind, taskIDs }) => kind !== "rolled-back" && failed.some(({ id }) => taskIDs.includes(id)),
  );
  const causes = own.length > 0 ? own : failed.slice(-1).map(failureOf);
  const earlier = causes.some(({ output }) => output)
    ? undefined
    : failed.map(logOf).findLast(Boolean);
  return causes.map(({ problem, fix, output }, at) => ({
    problem,
    fix,
    ...defined({ output: output ?? (at === 0 ? earlier : undefined) }),
  }));
}

function reasonOf(trial: Trial, { snapshot, service, slots }: Subject, pauses: boolean) {
  const { state, failedTasks, awaitedTask } = service.updateStatus ?? {};
  if (isJob(service.spec)) {
    const hasEnded = deployStateOf(snapshot, service, { causes: [] }, trial.nowMs) === "failed";
    return hasEnded ? "the job has failed" : undefined;
  }
  if (rollbackOf(service) === "automatic") return "its update was rolled back";
  const isPaused = state?.endsWith("paused") === true && awaitedTask === undefined;
  if (isPaused && canaryWaitOf(service) !== undefined) return "its canary has failed";
  if (isPaused && pauses && failedTasks !== undefined) return "a failure has paused its update";
  const { failureAction, maxFailureRatio = 0 } = configOf(service);
  if (failureAction === "continue") return undefined;
  const reasons = slots.flatMap((slot) => reasonInSlot(trial, service, slot) ?? []);
  return reasons.length > maxFailureRatio * slots.length ? reasons[0] : undefined;
}

function reasonInSlot({ countsFromMs, nowMs }: Trial, service: Service, { tasks }: Slot) {
  const last = tasks.findLast((task) => task.specVersion.index === service.specVersion.index);
  if (last === undefined || isSteady(service, last, nowMs)) return undefined;
  if (isGivenUp(last)) return "its task has failed, and the restart policy starts no other";
  // The successor of a failed task has the slot's count.
  const { inRow = 0, lastLifeMs = 0 } = last.orchestration?.failures ?? {};
  const counts = Math.min(Date.parse(last.createdAt), dueMsOf(last)) - lastLifeMs >= countsFromMs;
  return inRow >= FAILURES_MAX && counts ? `it has failed ${inRow} times in a row` : undefined;
}

function isGivenUp(task: Task): boolean {
  return !isWanted(task) && hasFailed(task) && !shouldRestart(task);
}
