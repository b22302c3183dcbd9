/** Metrics of the jobs with a schedule. Only the leader has them. */
import { gauge, type MetricFamily } from "../../base/metrics/metrics.ts";
import type { Snapshot } from "../../manager/store/store.ts";
import { scheduleOf } from "../../shared/cluster/schedule.ts";

export function scheduleFamilies(snapshot: Snapshot, nowMs: number): readonly MetricFamily[] {
  const jobs = snapshot.list("service").flatMap(({ spec, jobStatus }) => {
    if (jobStatus?.schedule === undefined) return [];
    const { dueSince, lastSuccess, schedule } = jobStatus;
    // The orchestrator records nothing for a held job, whose times pass too.
    const dueMs =
      dueSince === undefined
        ? scheduleOf(spec.labels).nextAfter(Date.parse(schedule.handledUntil))
        : Date.parse(dueSince);
    const successMs = lastSuccess === undefined ? 0 : Date.parse(lastSuccess.at);
    return [{ labels: { service: spec.name }, successMs, overdueMs: Math.max(0, nowMs - dueMs) }];
  });
  const samples = (field: "successMs" | "overdueMs") =>
    jobs.map((job) => ({ labels: job.labels, value: job[field] / 1_000 }));
  return [
    gauge(
      "weft_job_last_success_timestamp_seconds",
      "End of a scheduled job's last successful run, since the epoch. 0 without one.",
      samples("successMs"),
    ),
    gauge(
      "weft_job_overdue_seconds",
      "Time since a scheduled job's first time that no successful run has followed.",
      samples("overdueMs"),
    ),
  ];
}
