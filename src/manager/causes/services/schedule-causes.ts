/** The runs of a job with a schedule: the last and the next one, and a time that was skipped. */

import { command } from "../../../base/text/shell-command.ts";
import { LABELS } from "../../../shared/cluster/labels/label-table.ts";
import { missingZone, scheduleOf } from "../../../shared/cluster/services/schedule.ts";
import { type Cause, cause } from "../cause.ts";
import type { Subject } from "../subject.ts";

/** As "last run 2027-01-01 03:00, next run 2027-01-02 03:00 (UTC)". Undefined without a schedule. */
export function runsText({ service: { jobStatus, spec }, nowMs }: Subject): string | undefined {
  if (jobStatus?.schedule === undefined) return undefined;
  if (missingZone(spec) !== undefined) return "no next run";
  const { run, handledUntil } = jobStatus.schedule;
  const { zone, nextAfter, textOf } = scheduleOf(spec.labels);
  const nextMs = nextAfter(Math.max(nowMs, Date.parse(handledUntil)));
  const lastMs = Date.parse(jobStatus.lastExecution);
  const last = run === "none" ? "no run yet" : `last run ${textOf(lastMs)}`;
  return `${last}, next run ${textOf(nextMs)} (${zone})`;
}

const SKIPPED = {
  overlap: {
    problem: "the last scheduled run was skipped, because an earlier one had not ended",
    fix: `Give the job more time between its runs, or change ${LABELS.scheduleOverlap.name}. A failing task is tried again without end unless --restart-max-attempts is set.`,
  },
  late: {
    problem: "the last scheduled run was missed, because no manager led or its clock was set",
    fix: `Run the job with 'docker service update --force'. A longer ${LABELS.scheduleDeadline.name} makes up such runs.`,
  },
} as const;

/** The clocks of two leaders may differ by this much without a warning. */
const CLOCK_DIFFERENCE_MS = 60_000;

export function scheduleCauses(subject: Subject): readonly Cause[] {
  const missing = missingZone(subject.service.spec);
  if (missing !== undefined)
    return [cause({ kind: "skipped-run", severity: "failing", ...missing })];
  return [...clockCauses(subject), ...skipCauses(subject)];
}

/** No time is repeated, so a clock that was ahead stops the schedule until it reaches its earlier time. */
function clockCauses({ service: { jobStatus, spec }, nowMs }: Subject): readonly Cause[] {
  if (jobStatus?.schedule === undefined) return [];
  const handledMs = Date.parse(jobStatus.schedule.handledUntil);
  if (handledMs <= nowMs + CLOCK_DIFFERENCE_MS) return [];
  const { zone, nextAfter, textOf } = scheduleOf(spec.labels);
  if (nextAfter(nowMs) > handledMs) return [];
  return [
    cause({
      kind: "skipped-run",
      severity: "warning",
      problem: `the leader's clock was set back, or an earlier leader's was ahead, so the job does not run until ${textOf(nextAfter(handledMs))} (${zone})`,
      fix: `If the clock is right, ${command("docker", "service", "update", "--force", spec.name)} runs the job, and continues its schedule from now.`,
    }),
  ];
}

/** The warning stays until the next run. */
function skipCauses({ service }: Subject): readonly Cause[] {
  const skipped = service.jobStatus?.schedule?.skipped;
  if (skipped === undefined) return [];
  return [cause({ kind: "skipped-run", severity: "warning", ...SKIPPED[skipped] })];
}
