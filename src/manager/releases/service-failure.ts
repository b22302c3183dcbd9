/** Decides whether a release's version of one service works, or has failed. Pure. */
import { defined } from "../../base/data/defined.ts";
import { isJob, type Service, type Task } from "../../shared/cluster/objects.ts";
import { canaryWaitOf } from "../../shared/cluster/services/canary.ts";
import { configOf } from "../../shared/cluster/services/update-config.ts";
import { isWanted } from "../../shared/cluster/tasks/task-lifecycle.ts";
import { deployStateOf } from "../causes/deploy-state.ts";
import { rollbackOf } from "../causes/services/update-causes.ts";
import { type Subject, subjectOf } from "../causes/subject.ts";
import { failureOf } from "../causes/tasks/task-failure.ts";
import { dueMsOf } from "../orchestrator/slots/restart-counts.ts";
import { shouldRestart } from "../orchestrator/slots/restart-policy.ts";
import { byAge, type Slot } from "../orchestrator/slots/slots.ts";
import { hasFailed } from "../orchestrator/slots/task-end.ts";
import { isOfLatestSpec } from "../orchestrator/start-order/dependencies.ts";
import { isSteady } from "../orchestrator/updates/proof.ts";
import type { Failure } from "../store/records/releases.ts";
import type { Snapshot } from "../store/store.ts";

/** A replica whose version has failed this often in a row fails its release. */
const FAILURES_MAX = 3;
/** This long after its update, a service's failures no longer count against its release. */
export const PROVEN_AFTER_MS = 10 * 60_000;

/** Whether the tasks run the service's spec, or have completed it. Problems of its routes and nodes do not count. */
export function works(snapshot: Snapshot, service: Service, nowMs: number): boolean {
  if (deployStateOf(snapshot, service, { causes: [] }, nowMs) !== "done") return false;
  const { running } = subjectOf(snapshot, service, nowMs);
  // With the failure action `continue`, an update ends while an old task serves in place of a failing one.
  const isMeant = (task: Task) =>
    isOfLatestSpec(snapshot, service, task) || canaryWaitOf(service) !== undefined;
  return (
    isJob(service.spec) || running.every((task) => isMeant(task) && isSteady(service, task, nowMs))
  );
}

export interface Trial {
  readonly snapshot: Snapshot;
  readonly nowMs: number;
  /** Crashes of tasks that were due earlier do not count. */
  readonly countsFromMs: number;
}

/** Undefined while the version may only be slow. `pauses`: the file has chosen that failure action. */
export function failureIn(trial: Trial, service: Service, pauses: boolean): Failure | undefined {
  const reason = reasonOf(trial, subjectOf(trial.snapshot, service, trial.nowMs), pauses);
  if (reason === undefined) return undefined;
  const failed = trial.snapshot.tasksOfService(service.id).filter(hasFailed).sort(byAge).at(-1);
  const task = failed && { id: failed.id, error: failureOf(failed).problem };
  return { service: service.spec.name, reason, ...defined({ task }) };
}

function reasonOf(trial: Trial, { snapshot, service, slots }: Subject, pauses: boolean) {
  const { state, failedTasks, awaitedTask, completedAt = "" } = service.updateStatus ?? {};
  if (isJob(service.spec)) {
    const hasEnded = deployStateOf(snapshot, service, { causes: [] }, trial.nowMs) === "failed";
    return hasEnded ? "the job has failed" : undefined;
  }
  if (rollbackOf(service) === "automatic") return "its update was rolled back";
  const isPaused = state?.endsWith("paused") === true && awaitedTask === undefined;
  if (isPaused && canaryWaitOf(service) !== undefined) return "its canary has failed";
  if (isPaused && pauses && failedTasks !== undefined) return "a failure has paused its update";
  const { failureAction, maxFailureRatio = 0 } = configOf(service);
  if (failureAction === "continue" || trial.nowMs - Date.parse(completedAt) > PROVEN_AFTER_MS)
    return undefined;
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
