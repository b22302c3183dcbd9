/** Metrics of `weft snapshot`. Only the leader has them, and only while snapshots are enabled. */
import { type MetricFamily, metric } from "../../base/metrics/metrics.ts";
import { snapshotCauses } from "../../manager/causes/snapshot-causes.ts";
import { snapshotResults, snapshotSettings } from "../../manager/store/records/snapshot-records.ts";
import type { Snapshot } from "../../manager/store/store.ts";

export function snapshotFamilies(snapshot: Snapshot, nowMs: number): readonly MetricFamily[] {
  const samples = (value: number) => (snapshotSettings(snapshot) ? [{ labels: {}, value }] : []);
  const { completeAtMs = 0 } = snapshotResults(snapshot);
  return [
    metric("weft_snapshot_problems", samples(snapshotCauses(snapshot, nowMs).length)),
    metric("weft_snapshot_last_success_timestamp_seconds", samples(completeAtMs / 1_000)),
  ];
}
