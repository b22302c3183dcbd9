/** Decides which node has each slot's data, from the running tasks and the nodes' lists of volumes. Pure. */
import { onceForEach } from "../../base/data/memo.ts";
import { meetsExpressions } from "../../shared/cluster/nodes/constraints.ts";
import {
  isTaskStateAtLeast,
  type Node,
  type Service,
  type Task,
  type VolumeClaim,
  type VolumePlace,
} from "../../shared/cluster/objects.ts";
import { hasLeft, isDownWith, isWanted } from "../../shared/cluster/tasks/task-lifecycle.ts";
import { followedVolumesOf, hasVolume } from "../../shared/cluster/volumes/local-volumes.ts";
import type { Snapshot } from "../store/store.ts";
import { latestJobCopies } from "./job-claims.ts";
import { markOf } from "./move-marks.ts";
import { withLeft } from "./volume-claim-writes.ts";
import {
  claimKeyOf,
  claimsMadeBy,
  JOB_SLOT,
  locationOf,
  type PlacedClaim,
  placedClaims,
} from "./volume-claims.ts";

/** A task that was given up runs on a node that may not have returned. A dismissed one is about to stop. */
export function isWriting(task: Task): boolean {
  const { isGivenUp, isDismissed } = task.orchestration ?? {};
  return (
    task.status.state === "running" && isWanted(task) && isGivenUp !== true && isDismissed !== true
  );
}

/** All claims as they should be. A claim ends with its volume, and outlives its service. */
export function planClaims(
  snapshot: Snapshot,
  { isFirst }: { readonly isFirst: boolean },
): readonly PlacedClaim[] {
  const exists = (volume: string, { nodeID }: VolumePlace) => {
    const node = snapshot.get("node", nodeID);
    return node === undefined || hasVolume(node, volume) !== false;
  };
  const writers = writersOf(snapshot).filter(({ claim, place }) => exists(claim.volume, place));
  const replicas = replicasByName(snapshot.list("service"));
  const known = placedClaims(snapshot).map((each) => onRejoinedHosts(snapshot, each));
  const kept = withoutSucceeded(known, writers, replicas).filter(({ claim, place }) =>
    exists(claim.volume, place),
  );
  const claims = new Map(kept.map((each) => [claimKeyOf(each.claim), each]));
  const taken = new Set(
    kept.filter(({ claim }) => claim.slot <= (replicas.get(claim.service) ?? 0)).map(replicaCopyOf),
  );
  for (const [key, ofSlot] of Map.groupBy(writers, ({ claim }) => claimKeyOf(claim))) {
    const [writer] = ofSlot as [PlacedClaim];
    const held = claims.get(key);
    if (held === undefined) claims.set(key, isFirst ? writer : withPassedOver(snapshot, writer));
    else if (ofSlot.some(({ place }) => place.nodeID === held.place.nodeID)) continue;
    // A replica that was moved to another replica's copy keeps its claim, and returns with the next update.
    else if (!taken.has(replicaCopyOf(writer))) claims.set(key, movedTo(writer.place, held));
  }
  for (const each of latestJobCopies(snapshot)) {
    const key = claimKeyOf(each.claim);
    if (!claims.has(key) && exists(each.claim.volume, each.place)) claims.set(key, each);
  }
  const all = withoutFollowingJobs([...claims.values()]);
  const claimed = new Set(all.map(copyOf));
  const isLeft = (claim: VolumeClaim, place: VolumePlace) =>
    exists(claim.volume, place) &&
    !(place.isUnknown === true && claimed.has(copyOf({ claim, place })));
  return all.map(({ claim, place }) => ({
    claim: withLeft(
      claim,
      claim.left?.filter((each) => isLeft(claim, each)),
    ),
    place,
  }));
}

/** A job follows the replicas that write its volume. */
function withoutFollowingJobs(claims: readonly PlacedClaim[]): readonly PlacedClaim[] {
  const isOfReplica = ({ claim }: PlacedClaim) => claim.slot !== JOB_SLOT;
  const ofReplicas = new Set(claims.filter(isOfReplica).map(({ claim }) => claim.volume));
  return claims.filter((each) => isOfReplica(each) || !ofReplicas.has(each.claim.volume));
}

/** A replica's first claim remembers the other copies that it could have taken, unless it has joined a known one. */
function withPassedOver(snapshot: Snapshot, { claim, place }: PlacedClaim): PlacedClaim {
  const { volume, service } = claim;
  const isClaimed = (node: Node | undefined) =>
    node?.volumeClaims?.some((other) => other.volume === volume && other.service !== service);
  if (isClaimed(snapshot.get("node", place.nodeID)) === true) return { claim, place };
  const task = claimingAmong(snapshot.tasksOfNode(place.nodeID)).find(
    ({ serviceAnnotations }) => serviceAnnotations.name === service,
  );
  const others = snapshot
    .list("node")
    .filter((node) => node.id !== place.nodeID && hasVolume(node, volume) === true)
    .filter((node) => markOf(snapshot, volume, node) === undefined)
    .filter((node) => meetsExpressions(task?.spec.placement?.constraints, node))
    .map((node) => ({ ...locationOf(node), isUnknown: true as const }));
  return { claim: withLeft(claim, others), place };
}

/** A host that leaves and joins again is another node. It has the same copy if it lists one that no task has made. */
function onRejoinedHosts(snapshot: Snapshot, { claim, place }: PlacedClaim): PlacedClaim {
  const hasMade = (task: Task) =>
    isTaskStateAtLeast(task.status.state, "preparing") &&
    followedVolumesOf(task).some(({ name }) => name === claim.volume);
  const present = (old: VolumePlace): VolumePlace => {
    const node = snapshot.get("node", old.nodeID);
    if (node !== undefined && !hasLeft(node)) return old;
    const again = nodesByName(snapshot.list("node"))
      .get(old.name)
      ?.find((each) => hasVolume(each, claim.volume) === true);
    if (again === undefined || snapshot.tasksOfNode(again.id).some(hasMade)) return old;
    return { ...old, nodeID: again.id };
  };
  return { claim: withLeft(claim, claim.left?.map(present)), place: present(place) };
}

const nodesByName = onceForEach((nodes: readonly Node[]) =>
  Map.groupBy(
    nodes.filter((node) => !hasLeft(node)),
    (node) => locationOf(node).name,
  ),
);

function writersOf(snapshot: Snapshot): readonly PlacedClaim[] {
  return snapshot.list("node").flatMap((node) =>
    claimingAmong(snapshot.tasksOfNode(node.id))
      .filter((task) => !isDownWith(task, node))
      .flatMap(claimsMadeBy)
      .map((claim) => ({ claim, place: locationOf(node) })),
  );
}

const claimingAmong = onceForEach((tasks: readonly Task[]) =>
  tasks.filter((task) => claimsMadeBy(task).length > 0 && isWriting(task)),
);

/** A damaged service may lack its spec. */
const replicasByName = onceForEach(
  (services: readonly Service[]): ReadonlyMap<string, number> =>
    new Map(services.map(({ spec }) => [spec?.name, spec?.mode?.replicated?.replicas ?? 0])),
);

/** Leaves out the claims of removed services on copies that another service writes. They would only pile up. */
function withoutSucceeded(
  claims: readonly PlacedClaim[],
  writers: readonly PlacedClaim[],
  services: ReadonlyMap<string, number>,
): readonly PlacedClaim[] {
  const written = new Set(writers.filter(({ claim }) => services.has(claim.service)).map(copyOf));
  return claims.filter((each) => services.has(each.claim.service) || !written.has(copyOf(each)));
}

/** The claim remembers the copies that it has left. A return to one of them ends that part of its way. */
function movedTo(place: VolumePlace, { claim, place: from }: PlacedClaim): PlacedClaim {
  const way = [...(claim.left ?? []), from];
  const back = way.findIndex(({ nodeID }) => nodeID === place.nodeID);
  return { claim: withLeft(claim, back === -1 ? way : way.slice(0, back)), place };
}

function copyOf({ claim, place }: PlacedClaim): string {
  return `${place.nodeID} ${claim.volume}`;
}

function replicaCopyOf(placed: PlacedClaim): string {
  return `${placed.claim.service} ${copyOf(placed)}`;
}
