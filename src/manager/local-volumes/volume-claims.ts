/** The records of the nodes on which replicas have their data. */
import { onceForEach } from "../../base/data/memo.ts";
import type { Node, Task, VolumeClaim, VolumePlace } from "../../shared/cluster/objects.ts";
import { followedVolumesOf } from "../../shared/cluster/volumes/local-volumes.ts";
import { findCluster } from "../store/queries/finders.ts";
import type { Snapshot } from "../store/store.ts";

export interface PlacedClaim {
  readonly claim: VolumeClaim;
  readonly place: VolumePlace;
}

/** The slot in a job's claim. Those of replicas begin with 1. */
export const JOB_SLOT = 0;

/** All claims, also those on removed nodes. */
export function placedClaims(snapshot: Snapshot): readonly PlacedClaim[] {
  const ofNodes = snapshot.list("node").flatMap((node) => {
    const place = locationOf(node);
    return (node.volumeClaims ?? []).map((claim) => ({ claim, place }));
  });
  return [...(findCluster(snapshot)?.lostVolumeClaims ?? []), ...ofNodes];
}

export function locationOf({ id, spec, description }: Node): VolumePlace {
  return { nodeID: id, name: spec.name ?? description?.hostname ?? id };
}

/** A slot has at most one claim on a volume. */
export function claimKeyOf({ volume, service, slot }: VolumeClaim): string {
  return `${service}.${slot} ${volume}`;
}

/** As "db.1", or the job's name. */
export function claimantOf({ service, slot }: VolumeClaim): string {
  return slot === JOB_SLOT ? service : `${service}.${slot}`;
}

/** The claims that a replica's task makes when it runs. Jobs and readers go where the writers are. */
export function claimsMadeBy(task: Task): readonly VolumeClaim[] {
  const { slot, jobIteration } = task;
  if (slot === undefined || jobIteration !== undefined) return [];
  return followedVolumesOf(task)
    .filter(({ isWritten }) => isWritten)
    .map(({ name }) => ({ volume: name, service: task.serviceAnnotations.name, slot }));
}

/** Whether the task's slot has data on the node. */
export function hasClaimOn(node: Node, task: Task): boolean {
  return claimsMadeBy(task).some((claim) => claimKeysOn(node).has(claimKeyOf(claim)));
}

export const claimKeysOn = onceForEach(
  ({ volumeClaims = [] }: Node): ReadonlySet<string> => new Set(volumeClaims.map(claimKeyOf)),
);

/** By volume. */
export const claimsOn = onceForEach(({ volumeClaims = [] }: Node) =>
  Map.groupBy(volumeClaims, ({ volume }) => volume),
);
