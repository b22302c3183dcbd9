/** The times at which a job with `weft.schedule` runs. */

import { onceForEach } from "../../../base/data/memo.ts";
import { HOST_ZONES, timeText, timeZoneOf } from "../../../base/time-zones/time-zone.ts";
import { LABELS, type Setting } from "../labels/label-table.ts";
import type { Labels, ServiceSpec } from "../objects.ts";
import { nextTimeOf } from "./schedule-times.ts";

export interface Schedule {
  readonly zone: string;
  readonly overlap: Setting<"scheduleOverlap">;
  /** A time that is longer ago is not made up. */
  readonly deadlineMs: number;
  /** The first time after this one. Infinite without such a time. */
  readonly nextAfter: (timeMs: number) => number;
  /** As "2027-03-28 03:00", in the zone. */
  readonly textOf: (timeMs: number) => string;
}

export function isScheduled({ labels }: ServiceSpec): boolean {
  return LABELS.schedule.isSet(labels);
}

/** A stored expression that is wrong gives no times, and neither does a zone that this host lacks. */
export const scheduleOf = onceForEach((labels: Labels): Schedule => {
  const [expression, zone] = [LABELS.schedule.of(labels), LABELS.scheduleZone.of(labels)];
  return {
    zone,
    overlap: LABELS.scheduleOverlap.of(labels),
    deadlineMs: LABELS.scheduleDeadline.of(labels),
    // The zone is read each time, so that an update of the host's zone files needs no restart.
    nextAfter(timeMs) {
      const rules = timeZoneOf(zone);
      if (expression === undefined || rules === undefined) return Number.POSITIVE_INFINITY;
      return nextTimeOf(expression, rules, timeMs);
    },
    textOf: (timeMs) => timeText(timeMs, timeZoneOf(zone) ?? (() => 0)),
  };
});

/** Undefined if this host has the zone of the service's schedule. */
export function missingZone(spec: ServiceSpec): { problem: string; fix: string } | undefined {
  const zone = LABELS.scheduleZone.of(spec.labels);
  if (!isScheduled(spec) || timeZoneOf(zone) !== undefined) return undefined;
  return {
    problem: `the manager lacks the time zone ${zone} in ${HOST_ZONES}, so the job cannot run on its schedule`,
    fix: `Install or upgrade the package tzdata on all managers, or set ${LABELS.scheduleZone.name} to the name of a file there.`,
  };
}
