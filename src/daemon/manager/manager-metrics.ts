/** A node's metrics as a manager. */
import { gauge, type MetricFamily } from "../../base/metrics/metrics.ts";
import type { Snapshot } from "../../manager/store/store.ts";

const KINDS = ["node", "service", "task", "network", "secret", "config"] as const;

/** `sessions`: undefined on a manager that does not lead. */
export function managerFamilies(
  snapshot: Snapshot,
  sessions: number | undefined,
): readonly MetricFamily[] {
  const objects = KINDS.map((kind) => ({ labels: { kind }, value: snapshot.list(kind).length }));
  return [
    gauge(
      "weft_manager_leader",
      "Whether this manager leads the cluster.",
      Number(sessions !== undefined),
    ),
    gauge("weft_manager_sessions", "Nodes that have a session with this manager.", sessions ?? 0),
    gauge("weft_store_revision", "Revision of the cluster's store.", snapshot.revision),
    gauge("weft_store_objects", "Objects in the cluster's store.", objects),
  ];
}
