/**
 * Begins and ends the runs of a job with `weft.schedule`. A run is an iteration of the job. One write begins it and records
 * its time as handled, so another leader neither repeats nor loses it.
 */

import { presenceIn } from "../../../shared/cluster/nodes/node-state.ts";
import type { JobStatus, ScheduleStatus, Service, Task } from "../../../shared/cluster/objects.ts";
import { type Schedule, scheduleOf } from "../../../shared/cluster/services/schedule.ts";
import { isWanted } from "../../../shared/cluster/tasks/task-lifecycle.ts";
import { awaitsNodeIn } from "../placement/failover.ts";
import type { ServiceContext } from "../service-context.ts";

/** Timers do not follow a step of the clock, so the time of day is read at least this often. */
const LOOK_MS_MAX = 60_000;

/** A clock that is set back by more than this was wrong before. The schedule then continues from the present. */
const STEP_BACK_MS_MAX = 24 * 3_600_000;

/** With the rule `allow`, a time is skipped while this many runs have not ended. */
const RUNS_AT_ONCE_MAX = 10;

/** The service with the state of its schedule, given its planned tasks. */
export function scheduleStep(context: ServiceContext, tasks: readonly Task[]): Service {
  const { service, deadlines } = context;
  const { jobStatus } = service;
  if (jobStatus?.schedule === undefined) return service;
  const schedule = scheduleOf(service.spec.labels);
  const unfinished = tasks.filter(
    (task) => task.status.state !== "complete" && (isWanted(task) || awaitsNodeIn(context, task)),
  );
  const isRunOver = jobStatus.schedule.run === "open" && unfinished.length === 0;
  const status = isRunOver
    ? ({ ...jobStatus.schedule, run: "ended" } as const)
    : jobStatus.schedule;
  const { nowMs, now } = deadlines;
  const changed = (changes: ScheduleStatus, run: Partial<JobStatus> = {}): Service => ({
    ...service,
    jobStatus: { ...jobStatus, ...run, schedule: changes },
  });

  const handledMs = Date.parse(status.handledUntil);
  if (handledMs > nowMs + STEP_BACK_MS_MAX) return changed({ ...status, handledUntil: now });
  const dueMs = schedule.nextAfter(handledMs);
  if (dueMs > nowMs) {
    deadlines.planAgainIn(Math.min(dueMs - nowMs, LOOK_MS_MAX));
    return isRunOver ? changed(status) : service;
  }
  // All times up to now count as one.
  const isLate = schedule.nextAfter(Math.max(handledMs, nowMs - schedule.deadlineMs)) > nowMs;
  if (isLate || wouldOverlap(context, schedule, unfinished)) {
    return changed({ ...status, handledUntil: now, skipped: isLate ? "late" : "overlap" });
  }
  const run = { jobIteration: jobStatus.jobIteration + 1, lastExecution: now };
  return changed({ handledUntil: now, run: "open" }, run);
}

/** A task on an absent node counts only during its wait, or a dead node would stop all runs. A global job's has no wait. */
function wouldOverlap(
  context: ServiceContext,
  { overlap }: Schedule,
  unfinished: readonly Task[],
): boolean {
  if (overlap === "replace") return false;
  const counted = unfinished.filter(
    (task) => awaitsNodeIn(context, task) || presenceIn(context.nodes, task) !== "absent",
  );
  const runs = new Set(counted.map(({ jobIteration }) => jobIteration));
  return runs.size >= (overlap === "allow" ? RUNS_AT_ONCE_MAX : 1);
}

/** Whether the job is scheduled and has no open run. It then gets no task, not even for a new node. */
export function isBetweenRuns({ jobStatus }: Service): boolean {
  return jobStatus?.schedule !== undefined && jobStatus.schedule.run !== "open";
}

/** Whether started tasks of earlier runs continue beside the present one. */
export function allowsOverlap({ jobStatus, spec }: Service): boolean {
  return jobStatus?.schedule !== undefined && scheduleOf(spec.labels).overlap === "allow";
}
