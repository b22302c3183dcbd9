/** Snapshots that have failed or are overdue, and restores that hold services. Pure. */
import { command } from "../../base/text/shell-command.ts";
import { LABELS } from "../../shared/cluster/labels/label-table.ts";
import type { Node } from "../../shared/cluster/objects.ts";
import { nounsOf } from "../../shared/cluster/volumes/copy-records.ts";
import { PAUSE_MS_MAX } from "../../shared/protocol/volume-files.ts";
import { serviceOf } from "../local-volumes/volume-claims.ts";
import {
  type CopyFailure,
  restoreHolding,
  scheduledMs,
  snapshotResults,
  snapshotSettings,
} from "../store/records/snapshot-records.ts";
import type { Snapshot } from "../store/store.ts";
import { type Cause, cause } from "./cause.ts";
import type { Subject } from "./subject.ts";

/** The hours after its time in which a snapshot has to end, or it is overdue. */
const OVERDUE_HOURS = 6;
const AGAIN = "run 'weft snapshot now'";

/**
 * The problems of snapshots. They are listed with nodes, because a service's problem would fail its next deploy. Those
 * without a node of their own are listed with the leader.
 */
export function snapshotCauses(snapshot: Snapshot, nowMs: number): readonly Cause[] {
  const settings = snapshotSettings(snapshot);
  if (settings === undefined) return [];
  const results = snapshotResults(snapshot);
  const { last, upkeepError } = results;
  const nodes = snapshot.list("node");
  const leader = nodes.find((it) => it.managerStatus?.leader) ?? nodes[0];
  const about = (problem: string, fix: string, node: Node | undefined = leader) =>
    cause({ kind: "snapshot", severity: "warning", problem, fix, nodeIDs: node ? [node.id] : [] });
  const causes = openFailures(snapshot).map((failure) =>
    about(failureText(failure), fixOf(failure), snapshot.get("node", failure.nodeID)),
  );
  if (last?.error !== undefined)
    causes.push(
      about(`the last snapshot has failed: ${last.error}`, `Remove the cause, and ${AGAIN}.`),
    );
  if (nowMs - scheduledMs(settings, results) > OVERDUE_HOURS * 3_600_000)
    causes.push(
      about(
        `a snapshot is overdue by more than ${OVERDUE_HOURS} hours`,
        "It may still run. If the leader's restic hangs, restart Weft there.",
      ),
    );
  if (upkeepError !== undefined)
    causes.push(
      about(
        `the check or the expiry of the snapshots' repository has failed: ${upkeepError}`,
        `Run 'restic check' with the repository, and follow its advice. Then ${AGAIN}.`,
      ),
    );
  return causes;
}

/** The same for one service's volumes, as remarks. A failed restore is its problem. */
export function restoreCauses({ snapshot, service }: Subject): readonly Cause[] {
  const remarks = openFailures(snapshot)
    .filter(({ services }) => services.includes(service.spec.name))
    .map((failure) => ({ problem: failureText(failure), fix: fixOf(failure) }))
    .map((texts) => cause({ kind: "snapshot", severity: "warning", harm: "none", ...texts }));
  const restore = restoreHolding(snapshot, service);
  if (restore?.state.kind !== "failed") return remarks;
  const again = command("weft", "snapshot", "restore", restore.name, restore.snapshotID);
  const held = cause({
    kind: "snapshot",
    severity: "failing",
    problem: `its files are half restored: ${restore.state.error}`,
    fix: `Remove the cause, and run ${again} again.`,
    isLasting: true,
  });
  return [held, ...remarks];
}

/** The last snapshot's failures that still count. A failure ends with its services, or with their label `off`. */
function openFailures(snapshot: Snapshot): readonly CopyFailure[] {
  const isSaved = (service: string) => {
    const labels = serviceOf(snapshot, { service })?.spec.labels;
    return labels !== undefined && LABELS.snapshot.of(labels) !== "off";
  };
  const { failures = [] } = snapshotResults(snapshot).last ?? {};
  return failures.filter(({ services }) => services.some(isSaved));
}

export function failureText({ volumes, node, reason, tooLarge }: CopyFailure): string {
  const reasons = {
    "for the pause": `a copy takes longer than a pause of ${PAUSE_MS_MAX / 1_000} s`,
    "for the disk": "the disk with Weft's directory has no room for a copy",
  };
  return `the last snapshot lacks ${nounsOf(volumes)} on ${node}: ${tooLarge ? reasons[tooLarge] : reason}`;
}

export function fixOf({ services, tooLarge }: CopyFailure): string {
  const label = `${services.join(" and ")} the label ${LABELS.snapshot.name}`;
  const others =
    "'live' copies files such as uploads without a pause. 'off' is for a database that a job dumps";
  if (tooLarge === "for the pause")
    return `Give ${label}. 'pause' accepts any length. ${others}. Then ${AGAIN}.`;
  if (tooLarge === "for the disk")
    return `Free some space, or give ${label}. ${others}. Then ${AGAIN}.`;
  return `When the cause is gone, ${AGAIN}. To leave these files out, give ${label}=off.`;
}
