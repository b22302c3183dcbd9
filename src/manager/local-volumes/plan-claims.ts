/** Decides which node has each slot's data, from the running tasks and the nodes' lists of volumes. Pure. */

import { defined, present } from "../../base/data/defined.ts";
import { onceForEach } from "../../base/data/memo.ts";
import { meetsExpressions } from "../../shared/cluster/nodes/constraints.ts";
import { presenceOf } from "../../shared/cluster/nodes/node-state.ts";
import {
  isTaskStateAtLeast,
  type Node,
  type Task,
  type VolumeClaim,
  type VolumePlace,
} from "../../shared/cluster/objects.ts";
import { isWanted } from "../../shared/cluster/tasks/task-lifecycle.ts";
import { JOB_SLOT } from "../../shared/cluster/volumes/copy-records.ts";
import {
  hasCopy,
  hasDirectories,
  hasFiles,
  hasVolume,
  isInMemory,
  isSharedOn,
  mountedVolumesOf,
  writtenVolumesOf,
} from "../../shared/cluster/volumes/local-volumes.ts";
import type { Snapshot } from "../store/store.ts";
import { latestJobCopies } from "./job-claims.ts";
import { markOf } from "./move-marks.ts";
import { rejoinedPlace } from "./rejoined-hosts.ts";
import { hasUsersFilesOf, isBlankOn, openLossesOn } from "./stored-records.ts";
import { claimOn, withLeft, withoutOwnCopy } from "./volume-claim-writes.ts";
import {
  claimKeyOf,
  hasReplica,
  isMountedBy,
  locationOf,
  type PlacedClaim,
  placedClaims,
  serviceOf,
  spareStateOf,
  writesOf,
} from "./volume-claims.ts";
import { staysWithVolumes } from "./volume-policy.ts";

/** A task that was given up runs on a node that may not have returned. */
export function isWriting(task: Task): boolean {
  return isUsing(task) && isWanted(task) && task.orchestration?.isGivenUp !== true;
}

/** A node reports the removal of a volume within this time, so a quick deploy can arrive before the report. */
const REMOVAL_REPORT_MS = 3_000;

export interface ClaimsInit {
  /** The first pass finds the tasks of an earlier version, whose users know which copy they run on. */
  readonly isFirst: boolean;
  readonly now: string;
}

/** All claims as they should be. A claim ends when first its service and then its volume is removed. */
export function planClaims(
  snapshot: Snapshot,
  { isFirst, now }: ClaimsInit,
): readonly PlacedClaim[] {
  const isOnDisk = ({ claim, place }: PlacedClaim) => {
    const node = snapshot.get("node", place.nodeID);
    return !isInMemory(node, claim.volume) && !isSharedOn(node, claim.volume);
  };
  const exists = (each: PlacedClaim) =>
    isOnDisk(each) && isListedAt(snapshot, each.claim.volume, each.place) !== false;
  const uses = usesOf(snapshot, now).filter(exists);
  const writers = uses.filter(({ task }) => task.jobIteration === undefined && isWriting(task));
  const used = new Set(uses.map(copyOf));
  const isBlank = (each: PlacedClaim) =>
    isBlankOn(snapshot.get("node", each.place.nodeID), each.claim.volume) &&
    !used.has(copyOf(each));
  const kept = placedClaims(snapshot)
    .filter(isOnDisk)
    .map((each) => onRejoinedHosts(snapshot, each))
    .flatMap((each) =>
      !isBlank(each) && (exists(each) || isMissed(snapshot, each, now))
        ? each
        : withoutOwnCopy(each.claim),
    );
  const claims = new Map(kept.map((each) => [claimKeyOf(each.claim), each]));
  const isOfReplica = ({ claim }: PlacedClaim) => hasReplica(snapshot, claim);
  // A replica that was moved to another replica's copy keeps its claim, and returns with the next update.
  const taken = new Set(kept.filter(isOfReplica).map(replicaCopyOf));
  for (const [key, ofSlot] of Map.groupBy(writers, ({ claim }) => claimKeyOf(claim))) {
    const [writer] = ofSlot as [Use];
    const held = claims.get(key);
    const first = claimOn(writer.place, writer.claim);
    if (held === undefined) claims.set(key, isFirst ? first : withPassedOver(snapshot, first));
    else if (ofSlot.some(({ place }) => place.nodeID === held.place.nodeID)) continue;
    else if (!taken.has(replicaCopyOf(writer))) {
      const isCopied = hasUsersFilesOf(snapshot.get("node", writer.place.nodeID), held.claim);
      const place = { ...held.place, ...present({ isCopied }) };
      claims.set(key, movedTo(writer.place, { ...held, place }, now));
    }
  }
  for (const key of writers.map(({ claim }) => claimKeyOf(claim)))
    claims.set(key, asRunning(snapshot, claims.get(key) as PlacedClaim));
  for (const each of latestJobCopies(snapshot).filter((it) => exists(it) && !isBlank(it))) {
    const key = claimKeyOf(each.claim);
    const held = claims.get(key);
    if (held === undefined) claims.set(key, claimOn({ ...each.place, firstUse: now }, each.claim));
    else if (!exists(held)) claims.set(key, movedTo(each.place, held, now));
  }
  for (const use of uses.filter((each) => !taken.has(replicaCopyOf(each)))) {
    const key = claimKeyOf(use.claim);
    const held = claims.get(key);
    if (held !== undefined) claims.set(key, withOtherUse(held, use, now));
  }
  const all = withoutFollowingJobs(withoutSucceeded(snapshot, [...claims.values()], writers));
  const claimed = new Set(all.map(copyOf));
  return all.map((each) => asListed(snapshot, each, claimed));
}

/** Notes whether the running replica has always had one with a lower slot beside it. */
function asRunning(snapshot: Snapshot, { claim, place }: PlacedClaim): PlacedClaim {
  if (claim.slot === 1 || claim.isAdded === false) return { claim, place };
  let slot = 1;
  while (slot < claim.slot && !hasReplica(snapshot, { ...claim, slot })) slot++;
  return { claim: { ...claim, isAdded: slot < claim.slot }, place };
}

/** Undefined if the node was removed, or reports no list. */
function isListedAt(
  snapshot: Snapshot,
  volume: string,
  { nodeID }: VolumePlace,
): boolean | undefined {
  const node = snapshot.get("node", nodeID);
  return node && hasCopy(node, volume);
}

/** Whether a volume has vanished under its service. A user who removes the service first wants a fresh start. */
function isMissed(snapshot: Snapshot, { claim, place }: PlacedClaim, now: string): boolean {
  const service = serviceOf(snapshot, claim);
  if (claim.wasListed !== true) return false;
  const isAwaited =
    claim.isAwaited === true ||
    openLossesOn(snapshot.get("node", place.nodeID)).some(({ volume }) => volume === claim.volume);
  if (service === undefined) return isAwaited;
  const isMounted = isMountedBy(service, claim.volume);
  const tasks = snapshot.tasksOfService(service.id);
  const isJustDeployed =
    Math.abs(Date.parse(now) - Date.parse(service.createdAt)) < REMOVAL_REPORT_MS &&
    service.previousSpec === undefined &&
    !tasks.some(({ status }) => isTaskStateAtLeast(status.state, "running"));
  return isMounted && (isAwaited || !isJustDeployed);
}

/** Notes which of the claim's copies their nodes list. */
function asListed(
  snapshot: Snapshot,
  { claim, place }: PlacedClaim,
  claimed: ReadonlySet<string>,
): PlacedClaim {
  const { volume, left = [] } = claim;
  const mounts = (task: Task) => isOnItsWay(task) && mountedVolumesOf(task).includes(volume);
  const others = left.flatMap(({ isMissing, ...other }): VolumePlace | [] => {
    const exists = isListedAt(snapshot, volume, other) ?? isMissing !== true;
    const node = snapshot.get("node", other.nodeID);
    if (other.nodeID === place.nodeID || isSharedOn(node, volume)) return [];
    if (other.isCopied === true && node === undefined) return [];
    if (other.isUnknown === true)
      return exists && mayHaveData(snapshot, { claim, place: other }, claimed) ? other : [];
    const isWritten = (task: Task) => isUsing(task) && writtenVolumesOf(task).includes(volume);
    if (isBlankOn(node, volume) && !snapshot.tasksOfNode(other.nodeID).some(isWritten)) return [];
    if (exists) return other;
    // The volume that a new task creates there is another copy.
    const mayReturn = node !== undefined && !snapshot.tasksOfNode(other.nodeID).some(mounts);
    return mayReturn ? { ...other, isMissing: true } : [];
  });
  return { claim: withLeft(withOwnListing(snapshot, { claim, place }), others), place };
}

/** Whether a copy that its node cannot look into may have the claim's data. */
function mayHaveData(
  snapshot: Snapshot,
  other: PlacedClaim,
  claimed: ReadonlySet<string>,
): boolean {
  const { volume } = other.claim;
  const node = snapshot.get("node", other.place.nodeID);
  if (node !== undefined && hasFiles(node, volume) !== undefined) return false;
  if (isInMemory(node, volume) || spareStateOf(node, volume) !== undefined) return false;
  return !claimed.has(copyOf(other)) && (node && markOf(snapshot, volume, node)) === undefined;
}

function withOwnListing(snapshot: Snapshot, { claim, place }: PlacedClaim): VolumeClaim {
  const isListed = isListedAt(snapshot, claim.volume, place);
  const { isAwaited: _before, ...rest } = claim;
  if (isListed === true) return { ...rest, wasListed: true };
  const labels = serviceOf(snapshot, claim)?.spec.labels;
  if (isListed === undefined || labels === undefined) return claim;
  return { ...rest, ...present({ isAwaited: staysWithVolumes(snapshot, labels) }) };
}

/** Whether the task has a local volume or a bound path, has a node, and does not run yet. */
export function isOnItsWay(task: Task): boolean {
  const { state } = task.status;
  const isStarting = isTaskStateAtLeast(state, "assigned") && !isTaskStateAtLeast(state, "running");
  return isStarting && hasDirectories(task);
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
  return withUnknownCopies(snapshot, { claim, place }, snapshot.list("node"));
}

/** Names these nodes' copies beside the claim. `asListed` drops those that are no data. */
export function withUnknownCopies(
  snapshot: Snapshot,
  { claim, place }: PlacedClaim,
  nodes: readonly Node[],
): PlacedClaim {
  const { volume, left = [] } = claim;
  const { placement } = serviceOf(snapshot, claim)?.spec.taskTemplate ?? {};
  const others = nodes
    .filter((node) => [place, ...left].every(({ nodeID }) => nodeID !== node.id))
    .filter((node) => hasVolume(node, volume) && meetsExpressions(placement?.constraints, node))
    .map((node) => ({ ...locationOf(node), isUnknown: true as const }));
  return { claim: withLeft(claim, [...left, ...others]), place };
}

function onRejoinedHosts(snapshot: Snapshot, { claim, place }: PlacedClaim): PlacedClaim {
  const rejoined = (old: VolumePlace) => rejoinedPlace(snapshot, claim.volume, old);
  return { claim: withLeft(claim, claim.left?.map(rejoined)), place: rejoined(place) };
}

/** A running task on a copy that it may write. */
interface Use extends PlacedClaim {
  readonly task: Task;
}

function usesOf(snapshot: Snapshot, firstUse: string): readonly Use[] {
  return snapshot.list("node").flatMap((node) =>
    usersAmong(snapshot.tasksOfNode(node.id))
      .filter((task) => presenceOf(task, node) === "present")
      .flatMap((task) =>
        writesOf(task).map((claim) => ({
          task,
          claim,
          place: { ...locationOf(node), firstUse },
        })),
      ),
  );
}

/** A stopping task still writes. A user has given up the writes of a dismissed one. */
export function isUsing(task: Task): boolean {
  const mayWrite = task.status.state === "running" && task.orchestration?.isDismissed !== true;
  return mayWrite && writesOf(task).length > 0;
}

const usersAmong = onceForEach((tasks: readonly Task[]) => tasks.filter(isUsing));

/** A service that writes the copy of a removed one replaces its claim, and inherits the copies that it has left. */
function withoutSucceeded(
  snapshot: Snapshot,
  claims: readonly PlacedClaim[],
  writers: readonly PlacedClaim[],
): readonly PlacedClaim[] {
  const hasService = ({ claim }: PlacedClaim) => serviceOf(snapshot, claim) !== undefined;
  const written = new Set(writers.filter(hasService).map(copyOf));
  const isSucceeded = (each: PlacedClaim) => !hasService(each) && written.has(copyOf(each));
  const succeeded = Map.groupBy(claims.filter(isSucceeded), copyOf);
  return claims
    .filter((each) => !isSucceeded(each))
    .map((each) => {
      const left = [...(succeeded.get(copyOf(each)) ?? []), each].flatMap(
        ({ claim }) => claim.left ?? [],
      );
      const byNode = new Map(left.map((other) => [other.nodeID, other]));
      return { ...each, claim: withLeft(each.claim, [...byNode.values()]) };
    });
}

/** The claim remembers each copy that it leaves, also when it returns to an earlier one. */
function movedTo(to: VolumePlace, { claim, place }: PlacedClaim, now: string): PlacedClaim {
  const way = [
    ...(claim.left ?? []),
    { ...place, ...defined({ firstUse: claim.firstUse }), lastUse: now },
  ];
  const isTarget = ({ nodeID }: VolumePlace) => nodeID === to.nodeID;
  const back = way.findIndex((each) => isTarget(each) && !each.isUnknown && !each.isMissing);
  const left = way.map((each, at) => ({
    ...each,
    ...present({ isLater: back !== -1 && at > back }),
  }));
  return claimOn(
    way[back] ?? to,
    claim,
    left.filter((each) => !isTarget(each)),
  );
}

/** Records writes that do not move the claim: those of a job's run, or of a slot's second task. */
function withOtherUse(held: PlacedClaim, { place, task }: Use, now: string): PlacedClaim {
  if (place.nodeID === held.place.nodeID) return held;
  const { left = [] } = held.claim;
  const known = left.find(({ nodeID, isUnknown }) => nodeID === place.nodeID && isUnknown !== true);
  if (known !== undefined && (known.lastUse ?? "") >= task.createdAt) return held;
  // The task may come from a leader whose clock is ahead.
  const lastUse = now > task.createdAt ? now : task.createdAt;
  const used: VolumePlace = { ...(known ?? { ...place, isLater: true }), lastUse };
  const others = left.filter(({ nodeID }) => nodeID !== place.nodeID);
  return { ...held, claim: withLeft(held.claim, [...others, used]) };
}

function copyOf({ claim, place }: PlacedClaim): string {
  return `${place.nodeID} ${claim.volume}`;
}

function replicaCopyOf(placed: PlacedClaim): string {
  return `${placed.claim.service} ${copyOf(placed)}`;
}
