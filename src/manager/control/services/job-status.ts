/** Decides whether a write of a job runs it, and what Docker's CLI waits for afterwards. Pure. */

import { LABELS } from "../../../shared/cluster/labels/label-table.ts";
import {
  isJob,
  type JobStatus,
  type Service,
  type ServiceSpec,
} from "../../../shared/cluster/objects.ts";
import { isScheduled } from "../../../shared/cluster/services/schedule.ts";
import { isInPhase } from "../../../shared/cluster/tasks/task-lifecycle.ts";
import type { Snapshot } from "../../store/store.ts";

/** The status of a new job. Undefined for a service that is no job. */
export function firstJobStatus(spec: ServiceSpec, now: string): JobStatus | undefined {
  if (!isJob(spec)) return undefined;
  const status = { jobIteration: 0, lastExecution: now };
  return isScheduled(spec) ? { ...status, schedule: { handledUntil: now, run: "none" } } : status;
}

export interface JobWrite {
  readonly spec: ServiceSpec;
  readonly now: string;
  readonly isRollback: boolean;
}

/**
 * The status of a job after a write. A changed job runs again as a whole. With a schedule it does so only for `service
 * update --force`.
 */
export function nextJobStatus(
  snapshot: Snapshot,
  service: Service,
  { spec, now, isRollback }: JobWrite,
): JobStatus | undefined {
  if (service.jobStatus === undefined) return undefined;
  const { isSkipped: _isSkipped, ...jobStatus } = service.jobStatus;
  const before = service.spec;
  const again = { jobIteration: jobStatus.jobIteration + 1, lastExecution: now };
  if (!isScheduled(spec)) return again;

  // Other times, and the end of a hold, count from now. Nothing is made up for them.
  const keepsTimes = [LABELS.schedule, LABELS.scheduleZone, LABELS.hold].every(
    (label) => label.of(spec.labels) === label.of(before.labels),
  );
  const known = keepsTimes ? jobStatus.schedule : undefined;
  const handledUntil = known?.handledUntil ?? now;
  if (!isRollback && spec.taskTemplate.forceUpdate > before.taskTemplate.forceUpdate) {
    // A time in the future comes from a clock that was ahead, and would stop the schedule.
    const since = Date.parse(handledUntil) > Date.parse(now) ? now : handledUntil;
    return {
      ...jobStatus,
      ...again,
      schedule: { handledUntil: since, run: "open", isForced: true },
    };
  }
  const { isForced: _isForced, ...kept } = known ?? { handledUntil, run: runOf(snapshot, service) };
  return { ...jobStatus, schedule: kept };
}

/** The state of a scheduled job's run. A hold removes the tasks of an open run, which must not begin again. */
function runOf(snapshot: Snapshot, { id, jobStatus }: Service) {
  if (jobStatus?.schedule?.run === "none") return "none";
  const tasks = snapshot.tasksOfService(id);
  return tasks.some((task) => isInPhase(task, "pending", "starting", "running")) ? "open" : "ended";
}
