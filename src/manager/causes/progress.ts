/** How far a service is, apart from what is wrong with it. */

import { command } from "../../base/text/shell-command.ts";
import { LABELS } from "../../shared/cluster/labels/label-table.ts";
import { isJob, isTerminal, isUnderWay, type Task } from "../../shared/cluster/objects.ts";
import { volumeMoves } from "../local-volumes/move-marks.ts";
import { isBetweenRuns } from "../orchestrator/jobs/scheduled-runs.ts";
import { isEndedByPolicy, shouldRestart } from "../orchestrator/slots/restart-policy.ts";
import { isCanary, type Slot } from "../orchestrator/slots/slots.ts";
import { endOf, hasFailed, isPeriodic } from "../orchestrator/slots/task-end.ts";
import { restoreHolding } from "../store/records/snapshot-records.ts";
import type { Condition, Severity } from "./cause.ts";
import { runsText } from "./services/schedule-causes.ts";
import { isMeantForNoNode, type Subject } from "./subject.ts";
import { copyProgress } from "./tasks/image-copies.ts";
import { counted } from "./words.ts";

/** Slots of a job's present iteration. Failed ones are not tried again. */
export interface JobResult {
  readonly completed: number;
  readonly failed: number;
  readonly total: number;
}

export interface Progress {
  readonly condition: Exclude<Condition, Severity>;
  /** The progress in one line, as "2 of 3 tasks run". */
  readonly summary: string;
  readonly job?: JobResult;
  /** The numbers in the summary. Absent for a job, and for a service that is held or stopped. */
  readonly tasks?: { readonly running: number; readonly total: number };
}

export function progressOf(subject: Subject): Progress {
  const { spec } = subject.service;
  const restore = restoreHolding(subject.snapshot, subject.service);
  if (restore !== undefined) {
    const summary = `it waits for the restore of ${restore.snapshotID}`;
    return restore.state.kind === "running"
      ? { condition: "updating", summary: `${summary}, which is ${restore.state.step}` }
      : { condition: "stopped", summary };
  }
  // The move holds this service, so no user can have forgotten the label.
  if (
    volumeMoves(subject.snapshot).some(({ parts }) => parts.fetchers.includes(subject.service.id))
  ) {
    const summary = `it only fetches an image for ${command("weft", "volume", "move")}`;
    return { condition: "stopped", summary };
  }
  const hold = LABELS.hold.of(spec.labels);
  if (hold === "true" || hold === "prepared") {
    return {
      condition: "held",
      summary: `the label ${LABELS.hold.name}=${hold} lets no task start`,
    };
  }
  if (spec.mode.replicated?.replicas === 0) {
    return { condition: "stopped", summary: "it is scaled to 0 replicas" };
  }
  if (spec.mode.global !== undefined && isMeantForNoNode(subject)) {
    return { condition: "stopped", summary: "no node meets its constraints" };
  }
  if (subject.service.jobStatus?.isSkipped)
    return { condition: "complete", summary: "the stack has gone back, which repeats no job" };
  return isJob(spec) ? withRuns(subject, jobProgress(subject)) : serviceProgress(subject);
}

function withRuns(subject: Subject, progress: Progress): Progress {
  const runs = runsText(subject);
  if (runs === undefined) return progress;
  if (subject.service.jobStatus?.schedule?.run === "none")
    return { condition: "scheduled", summary: runs };
  const condition = isBetweenRuns(subject.service) ? "scheduled" : progress.condition;
  return { ...progress, condition, summary: `${progress.summary}, ${runs}` };
}

function jobProgress({ service, slots, running }: Subject): Progress {
  const completed = slots.filter(isComplete).length;
  const failed = slots.filter((slot) => !isComplete(slot) && isEndedByPolicy(slot, service)).length;
  const total = service.spec.mode.replicatedJob?.totalCompletions ?? slots.length;
  const isDone = completed + failed >= total;
  return {
    condition: isDone ? "complete" : running.length > 0 ? "healthy" : "starting",
    summary: `${completed} of ${counted(total, "task")} completed`,
    job: { completed, failed, total },
  };
}

function serviceProgress({ service, slots, running }: Subject): Progress {
  const present = slots.filter((slot) => slot.wanted.length > 0 || isEndedByPolicy(slot, service));
  const total = service.spec.mode.replicated?.replicas ?? present.length;
  // During an update a slot may have two running tasks.
  const stable = running.filter((task) => !isCanary(task));
  const up = new Set(stable.map(({ slot, nodeID }) => slot ?? nodeID)).size;
  const done = present.filter((slot) => slot.wanted.length === 0 && isComplete(slot)).length;
  const resting = present.filter(isResting).length;
  const copying = present.filter(({ wanted }) => wanted.some(copyProgress)).length;
  const isWaiting = stable.length < running.length;
  const summary = [
    `${up} of ${counted(total, "task")} running`,
    ...(done > 0 ? [`${done} completed`] : []),
    ...(copying > 0 ? [`${copying} copying the image`] : []),
    ...(resting > 0 ? [`${resting} waiting for the restart delay`] : []),
    ...(isWaiting ? [`a canary waiting for ${command("weft", "promote", service.spec.name)}`] : []),
  ].join(", ");
  const counts = { summary, tasks: { running: up, total } };
  if (isUnderWay(service.updateStatus)) return { condition: "updating", ...counts };
  if (total === 0 || up + done + resting < total) return { condition: "starting", ...counts };
  return { condition: done === total ? "complete" : "healthy", ...counts };
}

function isComplete({ tasks }: Slot): boolean {
  const last = tasks.at(-1) as Task;
  return last.status.state === "complete" && !hasFailed(last);
}

/** Whether the slot is between two runs of a periodic program, or of a worker that exits with status 0. */
function isResting({ tasks, wanted }: Slot): boolean {
  const last = tasks.at(-1) as Task;
  if (wanted.length === 0 || wanted.some(({ status }) => status.state === "running")) return false;
  const { desiredState, orchestration: notes, spec } = last;
  const isAfterSuccess = notes?.restartCount !== undefined && notes.failures === undefined;
  if (desiredState === "ready" && isAfterSuccess && isPeriodic(spec)) return true;
  const recent = tasks.slice(notes?.origin === "restart" ? -2 : -1);
  const ended = recent.findLast(({ status }) => isTerminal(status.state));
  return ended !== undefined && endOf(ended) === "exit" && shouldRestart(ended);
}
