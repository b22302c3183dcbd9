/** Resolves a service's labels and the cluster's policy. The policy is never written into a service. Pure. */

import { LABELS } from "../../shared/cluster/labels/label-table.ts";
import type { Labels, VolumePolicy } from "../../shared/cluster/objects.ts";
import { followsVolumes } from "../../shared/cluster/volumes/local-volumes.ts";
import { findCluster } from "../store/queries/finders.ts";
import type { Snapshot } from "../store/store.ts";

/** `stay-unless-down`: the cluster's policy is `stay`, and the service limits its wait for an absent node. */
export type ServicePolicy = VolumePolicy | "stay-unless-down";

/** A service's own labels win. */
export function volumePolicyOf(snapshot: Snapshot, labels: Labels): ServicePolicy {
  const own = LABELS.volumes.of(labels);
  if (own !== undefined) return own;
  if (clusterPolicy(snapshot) === "leave" || !followsVolumes(labels)) return "leave";
  return Number.isFinite(LABELS.failover.of(labels)?.ms) ? "stay-unless-down" : "stay";
}

/** Whether neither a drain nor the loss of a volume starts the service's tasks without their data. */
export function staysWithVolumes(snapshot: Snapshot, labels: Labels): boolean {
  return volumePolicyOf(snapshot, labels) !== "leave";
}

export function clusterPolicy(snapshot: Snapshot): VolumePolicy {
  return findCluster(snapshot)?.volumePolicy ?? "stay";
}
