/** Reports data without snapshots. Pure. */
import { counted } from "../../manager/causes/words.ts";
import type { SnapshotFacts } from "./facts.ts";
import { type Finding, ok, warn } from "./finding.ts";

export function snapshotFindings(facts: SnapshotFacts | undefined): Finding[] {
  if (facts === undefined || (!facts.isEnabled && facts.volumes === 0)) return [];
  const { isEnabled, volumes, last, hasRestic } = facts;
  const none = `the cluster has ${counted(volumes, "volume")} with data, and no snapshots`;
  if (!isEnabled) return [warn("snapshots", none, "run 'weft snapshot enable'")];
  if (!hasRestic)
    return [
      warn("snapshots", "this manager lacks restic", "install it, because any manager can lead"),
    ];
  if (last === undefined)
    return volumes === 0 ? [] : [warn("snapshots", none, "run 'weft snapshot now'")];
  return last.problems.length === 0
    ? [ok("snapshots", "the last one is complete")]
    : [warn("snapshots", "the last one is incomplete", "'weft why' has the cause")];
}
