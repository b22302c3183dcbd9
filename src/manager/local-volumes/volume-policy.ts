/** Resolves a service's labels and the cluster's policy. The policy is never written into a service. Pure. */

import { LABELS } from "../../shared/cluster/labels/label-table.ts";
import { meetsExpressions } from "../../shared/cluster/nodes/constraints.ts";
import type { Labels, Service, VolumePolicy } from "../../shared/cluster/objects.ts";
import { followsVolumes, isLocalVolume } from "../../shared/cluster/volumes/local-volumes.ts";
import { findCluster } from "../store/queries/finders.ts";
import type { Snapshot } from "../store/store.ts";
import { claimantsIn } from "./volume-claims.ts";

/** `stay-unless-down`: the cluster's policy is `stay`, and the service limits its wait for an absent node. */
export type ServicePolicy = VolumePolicy | "stay-unless-down";

/** A service's own labels win. A cluster that has not chosen behaves as Docker Swarm does. */
export function volumePolicyOf(snapshot: Snapshot, labels: Labels): ServicePolicy {
  const own = LABELS.volumes.of(labels);
  if (own !== undefined) return own;
  if (chosenPolicy(snapshot) !== "stay" || !followsVolumes(labels)) return "leave";
  return Number.isFinite(LABELS.failover.of(labels)?.ms) ? "stay-unless-down" : "stay";
}

/** Whether neither a drain nor the loss of a volume starts the service's tasks without their data. */
export function staysWithVolumes(snapshot: Snapshot, labels: Labels): boolean {
  return volumePolicyOf(snapshot, labels) !== "leave";
}

export function chosenPolicy(snapshot: Snapshot): VolumePolicy | undefined {
  return findCluster(snapshot)?.volumePolicy;
}

/** Whether a drain can start the service on an empty volume, and no policy or label allows that. */
export function isAtRisk(snapshot: Snapshot, { spec }: Service): boolean {
  // A damaged service may lack its spec.
  if (chosenPolicy(snapshot) !== undefined || !claimantsIn(snapshot).has(spec?.name)) return false;
  if (LABELS.volumes.isSet(spec.labels) || !followsVolumes(spec.labels)) return false;
  const { containerSpec, placement } = spec.taskTemplate;
  const allowed = snapshot
    .list("node")
    .filter((node) => meetsExpressions(placement?.constraints, node));
  const isPinned = Boolean(placement?.constraints?.length) && allowed.length <= 1;
  return containerSpec.mounts?.some(isLocalVolume) === true && !isPinned;
}
