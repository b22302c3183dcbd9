/** The times at which a job with `weft.schedule` runs. */

import { onceForEach } from "../../../base/data/memo.ts";
import { timeZoneOf } from "../../../base/time-zones/time-zone.ts";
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
}

export function isScheduled({ labels }: ServiceSpec): boolean {
  return LABELS.schedule.isSet(labels);
}

/** A stored expression that is wrong gives no times. */
export const scheduleOf = onceForEach((labels: Labels): Schedule => {
  const [expression, zone] = [LABELS.schedule.of(labels), LABELS.scheduleZone.of(labels)];
  return {
    zone,
    overlap: LABELS.scheduleOverlap.of(labels),
    deadlineMs: LABELS.scheduleDeadline.of(labels),
    // The zone is read each time, so that an update of the host's zone files needs no restart.
    nextAfter: (timeMs) =>
      expression === undefined
        ? Number.POSITIVE_INFINITY
        : nextTimeOf(expression, timeZoneOf(zone), timeMs),
  };
});
