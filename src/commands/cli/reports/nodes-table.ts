/** Formats the daemon's answer for `weft nodes`. Pure. */
import type { OverviewNode } from "../../../daemon/api/weft/reports/overview-answer.ts";
import { align } from "./mesh-table.ts";

/** One line for each node. */
export function describeNodes(nodes: readonly OverviewNode[]): string[] {
  const head = ["NODE", "HOSTNAME", "ROLE", "STATE", "VERSION"];
  const rows = nodes.map(({ ID, Hostname, Role, Leader, State, Version = "unknown" }) => [
    ...[ID, Hostname, Leader ? "leader" : Role],
    ...[State, Version],
  ]);
  return align([head, ...rows]);
}
