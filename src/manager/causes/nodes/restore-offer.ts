/** The way to continue after a loss without giving up the data. Pure. */
import { command } from "../../../base/text/shell-command.ts";
import { LABELS } from "../../../shared/cluster/labels/label-table.ts";
import { stackOf } from "../../../shared/cluster/services/start-order.ts";
import { serviceOf } from "../../local-volumes/volume-claims.ts";
import { snapshotResults } from "../../store/records/snapshot-records.ts";
import type { Snapshot } from "../../store/store.ts";
import { isGlobal } from "../subject.ts";

/**
 * The sentence that names the restore of these services. It begins with a space, and is empty without a complete
 * snapshot. A restore leaves out the lost copy of a global service.
 */
export function restoreOffer(
  snapshot: Snapshot,
  users: readonly { readonly service: string }[],
): string {
  if (snapshotResults(snapshot).completeAtMs === undefined) return "";
  const commands = users
    .flatMap((user) => serviceOf(snapshot, user) ?? [])
    .filter((service) => !isGlobal(service) && LABELS.snapshot.of(service.spec.labels) !== "off")
    .map(({ spec }) => command("weft", "snapshot", "restore", stackOf(spec) ?? spec.name));
  if (commands.length === 0) return "";
  return ` To continue with the data of a snapshot, run ${[...new Set(commands)].sort().join(" and ")}.`;
}
