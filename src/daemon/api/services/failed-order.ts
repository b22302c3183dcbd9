/**
 * Ends the CLI's wait after a failure in a start order. Without `--detach` it waits for each service until that has
 * converged or its update is paused (docker/cli: service/progress). Only the shown status changes. Pure.
 */

import { defined } from "../../../base/data/defined.ts";
import { command } from "../../../base/text/shell-command.ts";
import {
  dependentsOf,
  hasFailedForGood,
  unmetDependencies,
  waitingTasks,
} from "../../../manager/orchestrator/start-order/dependencies.ts";
import type { Snapshot } from "../../../manager/store/store.ts";
import { LABELS } from "../../../shared/cluster/labels/label-table.ts";
import type { Service, UpdateStatus } from "../../../shared/cluster/objects.ts";

/** Undefined unless the service has failed for those that start after it, or waits for such a service. */
export function failedOrderStatus(snapshot: Snapshot, service: Service): UpdateStatus | undefined {
  // A rollback waits for nothing, and a paused update has its own cause.
  const { state = "updating" } = service.updateStatus ?? {};
  if (state !== "updating" && state !== "completed") return undefined;
  const isAwaited = dependentsOf(snapshot, service.id).length > 0;
  const hasFailed = isAwaited && hasFailedForGood(snapshot, service);
  const failed = hasFailed ? service : failedBefore(snapshot, service, new Set());
  if (failed === undefined) return undefined;
  const { name } = failed.spec;
  const what = hasFailed ? `${name} has failed` : `the service waits for ${name}, which has failed`;
  const message = `${what}. ${command("weft", "why", name)} shows the cause`;
  return { ...defined({ startedAt: service.updateStatus?.startedAt }), state: "paused", message };
}

/** The failed service for which this one waits, directly or through others. */
function failedBefore(
  snapshot: Snapshot,
  service: Service,
  seen: Set<string>,
): Service | undefined {
  if (seen.has(service.id) || LABELS.after.of(service.spec.labels).length === 0) return undefined;
  seen.add(service.id);
  if (waitingTasks(snapshot, service) === undefined) return undefined;
  for (const unmet of unmetDependencies(snapshot, service.spec)) {
    if (unmet.kind === "missing") continue;
    const failed =
      unmet.kind === "failed" ? unmet.service : failedBefore(snapshot, unmet.service, seen);
    if (failed !== undefined) return failed;
  }
  return undefined;
}
