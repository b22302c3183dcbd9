/** Metrics of local volumes. Only the leader has them. */

import { defined } from "../../base/data/defined.ts";
import { type MetricFamily, metric } from "../../base/metrics/metrics.ts";
import { divergedCopiesOf } from "../../manager/local-volumes/copies.ts";
import { placedClaims } from "../../manager/local-volumes/volume-claims.ts";
import type { Snapshot } from "../../manager/store/store.ts";

export function volumeFamilies(snapshot: Snapshot, nowMs: number): readonly MetricFamily[] {
  const samples = placedClaims(snapshot).flatMap((each) => {
    const { service, volume } = each.claim;
    return divergedCopiesOf(each).flatMap(({ nodeID, name: node, firstUse, lastUse }) => {
      const last = nodeID === each.place.nodeID ? new Date(nowMs).toISOString() : lastUse;
      return Object.entries(defined({ first: firstUse, last })).map(([use, time]) => ({
        labels: { service, volume, node, use },
        value: Date.parse(time) / 1_000,
      }));
    });
  });
  // Replicas may have left the same copy.
  const unique = new Map(samples.map((sample) => [JSON.stringify(sample.labels), sample]));
  return [metric("weft_volume_diverged_timestamp_seconds", [...unique.values()])];
}
