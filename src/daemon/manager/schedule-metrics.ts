/** Metrics of the jobs with a schedule. Only the leader has them. */
import { type MetricFamily, metric } from "../../base/metrics/metrics.ts";
import type { Snapshot } from "../../manager/store/store.ts";
import { scheduleOf } from "../../shared/cluster/services/schedule.ts";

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
    metric("weft_job_last_success_timestamp_seconds", samples("successMs")),
    metric("weft_job_overdue_seconds", samples("overdueMs")),
  ];
}
