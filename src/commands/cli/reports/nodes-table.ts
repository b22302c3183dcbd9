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
  const hasUnknown = nodes.some(({ Version }) => Version === undefined);
  const why =
    "unknown: only a leader with Weft 0.3.0 or newer records the version when a node connects";
  return [...align([head, ...rows]), ...(hasUnknown ? ["", why] : [])];
}
