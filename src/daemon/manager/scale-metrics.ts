/** Metrics of the services whose replicas follow the load. Only the leader has them. */
import { type MetricFamily, metric } from "../../base/metrics/metrics.ts";
import type { Snapshot } from "../../manager/store/store.ts";
import { scalePolicyOf } from "../../shared/cluster/services/scale-labels.ts";

const OBSTACLES = ["maximum", "no-room", "no-figures", "failing-tasks"] as const;

export function scaleFamilies(snapshot: Snapshot): readonly MetricFamily[] {
  const services = snapshot.list("service").filter(({ spec }) => scalePolicyOf(spec) !== undefined);
  const changes = services.flatMap(({ spec, autoscaling: { last } = {} }) =>
    last === undefined ? [] : { ...last, labels: { service: spec.name, reason: last.reason } },
  );
  return [
    metric(
      "weft_scale_last_change_timestamp_seconds",
      changes.map(({ labels, at }) => ({ labels, value: Date.parse(at) / 1_000 })),
    ),
    metric(
      "weft_scale_last_change_replicas",
      changes.map(({ labels, from, to }) => ({ labels, value: to - from })),
    ),
    metric(
      "weft_scale_blocked",
      services.flatMap(({ spec, autoscaling }) =>
        OBSTACLES.map((reason) => ({
          labels: { service: spec.name, reason },
          value: Number(autoscaling?.obstacle?.kind === reason),
        })),
      ),
    ),
  ];
}
