/** The labels `weft.schedule*`: their values, and the times that they give. Pure. */
import { Cron } from "croner";
import { onceForEach } from "../../base/data/memo.ts";
import { InvalidParameterError, messageOf } from "../../base/errors.ts";
import { parseDuration } from "../../base/text/duration.ts";
import { isJob, type Labels, type ServiceSpec } from "./objects.ts";

export const SCHEDULE_LABEL = "weft.schedule";
export const ZONE_LABEL = "weft.schedule.zone";
export const OVERLAP_LABEL = "weft.schedule.overlap";
export const DEADLINE_LABEL = "weft.schedule.deadline";

/** What happens at a time when the previous run has not ended. */
export const OVERLAPS = ["skip", "allow", "replace"] as const;
export type Overlap = (typeof OVERLAPS)[number];

export const SCHEDULE_DEFAULTS = { zone: "UTC", overlap: "skip", deadline: "1h" } as const;

/** A shorter deadline would lose runs to an ordinary change of the leader. */
const DEADLINE_MS_MIN = 10_000;

/** An expression that lists every minute, hour and day is half as long. */
const EXPRESSION_LENGTH_MAX = 1_000;

export interface Schedule {
  readonly zone: string;
  readonly overlap: Overlap;
  /** A time that is longer ago is not made up. */
  readonly deadlineMs: number;
  /** The first time after this one. Infinite if there is none. */
  readonly nextAfter: (timeMs: number) => number;
}

export function isScheduled({ labels }: ServiceSpec): boolean {
  return labels[SCHEDULE_LABEL] !== undefined;
}

/** The schedule in valid labels. */
export const scheduleOf = onceForEach((labels: Labels): Schedule => {
  const zone = labels[ZONE_LABEL] ?? SCHEDULE_DEFAULTS.zone;
  return {
    zone,
    overlap: OVERLAPS.find((each) => each === labels[OVERLAP_LABEL]) ?? SCHEDULE_DEFAULTS.overlap,
    deadlineMs: parseDuration(labels[DEADLINE_LABEL] ?? SCHEDULE_DEFAULTS.deadline) ?? 0,
    nextAfter: timesOf(labels[SCHEDULE_LABEL] ?? "", zone),
  };
});

function timesOf(expression: string, timezone: string): Schedule["nextAfter"] {
  // Without a function to call, croner sets no timer.
  const cron = new Cron(expression, { timezone, mode: "5-part" });
  return (timeMs) => cron.nextRun(new Date(timeMs))?.getTime() ?? Number.POSITIVE_INFINITY;
}

/** Undefined for a valid value of `weft.schedule`. */
export function expressionProblem(value: string): string | undefined {
  const cause = expressionFault(value);
  if (cause === undefined) return undefined;
  return `is not a schedule (${cause}): expected minute, hour, day, month and weekday, for example "0 3 * * *", or @daily`;
}

function expressionFault(value: string): string | undefined {
  if (value.length > EXPRESSION_LENGTH_MAX) return "it is too long";
  // In a stack file's list of labels, the quotes of `- name="value"` belong to the value.
  if (/["']/.test(value)) return "it has quotes";
  // croner takes a text with a colon for a single date.
  if (value.includes(":")) return "it has a colon";
  const fields = value.match(/\S+/g)?.length ?? 0;
  if (fields !== 5 && !(fields === 1 && value.includes("@"))) return "it does not have five fields";
  try {
    return Number.isFinite(timesOf(value, "UTC")(0)) ? undefined : "no such day exists";
  } catch (error) {
    return messageOf(error).replace("CronPattern: ", "").replace(/\.$/, "");
  }
}

export function zoneProblem(value: string): string | undefined {
  try {
    timeText(0, value);
    return undefined;
  } catch {
    return "is not a time zone: expected for example Europe/Berlin, America/New_York or UTC";
  }
}

export function deadlineProblem(value: string): string | undefined {
  return (parseDuration(value) ?? 0) >= DEADLINE_MS_MIN
    ? undefined
    : `is not a duration of at least ${DEADLINE_MS_MIN / 1_000}s: expected for example 30s, 10m or 24h`;
}

/** Throws an error for labels of a schedule that would have no effect. */
export function checkScheduleUse(spec: ServiceSpec): void {
  if (isScheduled(spec)) {
    if (isJob(spec)) return;
    throw new InvalidParameterError(
      `label ${SCHEDULE_LABEL}: only a job can have a schedule. Create the service with --mode replicated-job or global-job, or set deploy.mode in a stack file`,
    );
  }
  const stray = [ZONE_LABEL, OVERLAP_LABEL, DEADLINE_LABEL].find((key) => key in spec.labels);
  if (stray === undefined) return;
  throw new InvalidParameterError(
    `label ${stray} has no effect without ${SCHEDULE_LABEL}: remove it, or add for example ${SCHEDULE_LABEL}="0 3 * * *"`,
  );
}

/** As "2027-03-28 03:00". Swedish has the order of ISO 8601. */
export function timeText(timeMs: number, timeZone: string): string {
  return new Date(timeMs).toLocaleString("sv", {
    timeZone,
    dateStyle: "short",
    timeStyle: "short",
  });
}
