/** The remarks on stacks in maintenance. That is no problem, but it is easily forgotten. */
import { command } from "../../../base/text/shell-command.ts";
import type { Service } from "../../../shared/cluster/objects.ts";
import { stackOf } from "../../../shared/cluster/services/start-order.ts";
import { findCluster } from "../../store/queries/finders.ts";
import { nodesWithoutPages } from "../../store/queries/maintenance.ts";
import type { Snapshot } from "../../store/store.ts";
import { namesOf } from "../words.ts";

/** The remarks on the stacks of these services, or on all stacks. */
export function maintenanceRemarks(
  snapshot: Snapshot,
  services?: readonly Service[],
): readonly string[] {
  return (findCluster(snapshot)?.maintenance ?? [])
    .filter(({ stack }) => services?.some(({ spec }) => stackOf(spec) === stack) ?? true)
    .map(({ stack }) => {
      const old = namesOf(nodesWithoutPages(snapshot));
      const gap = old && `. An older Weft on ${old} shows no page, and passes the requests on`;
      return `${stack} is in maintenance: its host names answer 503 until ${command("weft", "maintenance", stack, "off")}${gap}`;
    });
}
