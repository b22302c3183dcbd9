/** The records of the nodes on which replicas have their data. */

import { onceForEach } from "../../base/data/memo.ts";
import { canonicalHostPath } from "../../base/disk/host-path.ts";
import type {
  Node,
  Service,
  SpareCopy,
  Task,
  VolumeClaim,
  VolumePlace,
} from "../../shared/cluster/objects.ts";
import { isWanted } from "../../shared/cluster/tasks/task-lifecycle.ts";
import { JOB_SLOT, writerOf } from "../../shared/cluster/volumes/copy-records.ts";
import {
  followedVolumesOf,
  hasCopy,
  isDirectory,
} from "../../shared/cluster/volumes/local-volumes.ts";
import { findCluster } from "../store/queries/finders.ts";
import type { Snapshot } from "../store/store.ts";

export interface PlacedClaim {
  readonly claim: VolumeClaim;
  readonly place: VolumePlace;
}

const NONE: readonly PlacedClaim[] = [];

/** All claims, also those on removed nodes. The list stays the same while no node or claim changes. */
export function placedClaims(snapshot: Snapshot): readonly PlacedClaim[] {
  return claimsOf(snapshot.list("node"))(findCluster(snapshot)?.lostVolumeClaims ?? NONE);
}

const claimsOf = onceForEach((nodes: readonly Node[]) =>
  onceForEach((lost: readonly PlacedClaim[]): readonly PlacedClaim[] => [
    ...lost,
    ...nodes.flatMap((node) =>
      (node.volumeClaims ?? []).map((claim) => ({ claim, place: locationOf(node) })),
    ),
  ]),
);

/** All claims by their service's name. */
export function claimantsIn(snapshot: Snapshot): ReadonlyMap<string, readonly PlacedClaim[]> {
  return byService(placedClaims(snapshot));
}

const byService = onceForEach((claims: readonly PlacedClaim[]) =>
  Map.groupBy(claims, ({ claim }) => claim.service),
);

/** Undefined while the claim's service is removed. */
export function serviceOf(
  snapshot: Snapshot,
  { service }: Pick<VolumeClaim, "service">,
): Service | undefined {
  return byName(snapshot.list("service")).get(service);
}

/** Whether the service's present version mounts the volume. A template may stand for any name. */
export function isMountedBy({ spec }: Service, volume: string): boolean {
  return (spec.taskTemplate?.containerSpec?.mounts ?? [])
    .filter(isDirectory)
    .some(
      ({ type, source = "" }) =>
        source.includes("{{") || (type === "bind" ? canonicalHostPath(source) : source) === volume,
    );
}

/** Whether the claim's service has this replica. A service that has shrunk may keep a slot above its number of replicas. */
export function hasReplica(snapshot: Snapshot, claim: VolumeClaim): boolean {
  const service = serviceOf(snapshot, claim);
  if (service === undefined) return false;
  const slots = wantedSlotsAmong(snapshot.tasksOfService(service.id));
  const replicas = service.spec.mode?.replicated?.replicas ?? 0;
  return slots.has(claim.slot) || (slots.size < replicas && claim.slot <= replicas);
}

const wantedSlotsAmong = onceForEach(
  (tasks: readonly Task[]) => new Set(tasks.filter(isWanted).map(({ slot }) => slot)),
);

/** A damaged service may lack its spec. */
const byName = onceForEach(
  (services: readonly Service[]) => new Map(services.map((each) => [each.spec?.name, each])),
);

/** The other copies of a claim that still exist, as far as the managers know. */
export function leftCopiesOf({ left = [] }: VolumeClaim): readonly VolumePlace[] {
  return left.filter(({ isMissing }) => isMissing !== true);
}

export function spareStateOf(
  node: Node | undefined,
  volume: string,
): SpareCopy["state"] | undefined {
  return node?.spareCopies?.find((copy) => copy.volume === volume)?.state;
}

export function locationOf({ id, spec, description }: Node): VolumePlace {
  return { nodeID: id, name: spec.name ?? description?.hostname ?? id };
}

/** A slot has at most one claim on a volume. */
export function claimKeyOf({ volume, service, slot }: VolumeClaim): string {
  return `${service}.${slot} ${volume}`;
}

/** As "db.1", or the job's name. */
export function claimantOf({ service, slot }: Pick<VolumeClaim, "service" | "slot">): string {
  return slot === JOB_SLOT ? service : `${service}.${slot}`;
}

/** The claims that a replica's task makes when it runs. Jobs and readers go where the writers are. */
export function claimsMadeBy(task: Task): readonly VolumeClaim[] {
  return task.jobIteration === undefined ? writesOf(task) : [];
}

/** The volumes that a replica or a job writes. */
export function writesOf(task: Task): readonly VolumeClaim[] {
  return followedVolumesOf(task)
    .filter(({ isWritten }) => isWritten)
    .map(({ name }) => ({ volume: name, slot: JOB_SLOT, ...writerOf(task) }));
}

/** Whether the task's slot has data on the node. */
export function hasClaimOn(node: Node, task: Task): boolean {
  return claimsMadeBy(task).some(
    (claim) => claimKeysOn(node).has(claimKeyOf(claim)) && hasCopy(node, claim.volume) !== false,
  );
}

export const claimKeysOn = onceForEach(
  ({ volumeClaims = [] }: Node): ReadonlySet<string> => new Set(volumeClaims.map(claimKeyOf)),
);

/** By volume. */
export const claimsOn = onceForEach(({ volumeClaims = [] }: Node) =>
  Map.groupBy(volumeClaims, ({ volume }) => volume),
);
