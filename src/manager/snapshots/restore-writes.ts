/** The transactions of a restore. Its record holds the services from the first one to the last. */
import { present } from "../../base/data/defined.ts";
import { ConflictError } from "../../base/errors.ts";
import { newID } from "../../base/ids.ts";
import { JOB_SLOT } from "../../shared/cluster/volumes/copy-records.ts";
import { hasCopy } from "../../shared/cluster/volumes/local-volumes.ts";
import { liftMark } from "../local-volumes/move-marks.ts";
import { forgetCopies } from "../local-volumes/volume-choices.ts";
import { acceptLoss, claimOn, putClaims } from "../local-volumes/volume-claim-writes.ts";
import { claimKeyOf, locationOf, placedClaims } from "../local-volumes/volume-claims.ts";
import { findNode } from "../store/queries/finders.ts";
import {
  holds,
  putRestores,
  type Restore,
  type RestoredCopy,
  restoresIn,
  unfinishedRestores,
} from "../store/records/snapshot-records.ts";
import type { Snapshot, Transaction } from "../store/store.ts";
import { usedCopies, userName } from "./inventory.ts";
import type { RestorePlan, RestoreRequest } from "./plan-restore.ts";

/** The number of ended restores that the store keeps, for the commands that wait for them. */
const ENDED_MAX = 5;

export function beginRestore(tx: Transaction, request: RestoreRequest, plan: RestorePlan): Restore {
  const { copies, spared, earlier } = plan;
  const restore: Restore = {
    id: newID(),
    name: request.name,
    snapshotID: request.saved.id,
    copies,
    spared,
    written: earlier.flatMap(({ written }) => written),
    ...present({ isDoubted: earlier.some(({ isDoubted }) => isDoubted) }),
    savedAs: earlier.flatMap(({ savedAs }) => savedAs),
    state: { kind: "running", step: "stopping the services" },
  };
  const unfinished = unfinishedRestores(tx);
  const ended = restoresIn(tx).filter((it) => !unfinished.includes(it));
  const others = unfinished.filter(({ id }) => !earlier.some((it) => it.id === id));
  putRestores(tx, [...ended.slice(-ENDED_MAX), ...others, restore]);
  return restore;
}

export function changeRestore(
  tx: Transaction,
  id: string,
  change: (restore: Restore) => Partial<Restore>,
): void {
  const all = restoresIn(tx);
  if (!all.some((it) => it.id === id && it.state.kind === "running"))
    throw new ConflictError("the restore has ended");
  putRestores(
    tx,
    all.map((it) => (it.id === id ? { ...it, ...change(it) } : it)),
  );
}

/** Ends these restores of a store that may be old, because they may have ended long ago. */
export function doubtRestores(tx: Transaction, ids: readonly string[]): void {
  const error = "the cluster's state was restored or repaired meanwhile";
  const doubted = (restore: Restore): Restore =>
    ids.includes(restore.id)
      ? { ...restore, isDoubted: true, state: { kind: "failed", error } }
      : restore;
  putRestores(tx, restoresIn(tx).map(doubted));
}

/** Gives the replicas their restored copies, and lifts the hold. So no task is placed by an earlier claim. */
export function finishRestore(tx: Transaction, { id, copies }: Restore): void {
  for (const copy of copies) giveUpOthers(tx, copy);
  for (const { volume, nodeID, users } of copies) {
    const node = findNode(tx, nodeID);
    liftMark(tx, volume, node);
    acceptLoss(tx, volume, nodeID);
    const claims = placedClaims(tx);
    const held = new Set(claims.map(({ claim }) => claimKeyOf(claim)));
    const added = users
      .flatMap(({ service, slot }) => (slot === undefined ? [] : { volume, service, slot }))
      .filter((claim) => !held.has(claimKeyOf(claim)));
    putClaims(tx, [...claims, ...added.map((claim) => claimOn(locationOf(node), claim))]);
  }
  changeRestore(tx, id, () => ({ state: { kind: "done" }, written: [] }));
}

/** Gives up the users' other copies of the volume, and all that they have on a lost node. */
function giveUpOthers(tx: Transaction, { volume, nodeID, users }: RestoredCopy): void {
  const names = new Set(users.map(userName));
  const isLost = (id: string) => tx.get("node", id)?.status.state !== "ready";
  for (const { claim, place } of placedClaims(tx).filter((it) => names.has(userName(it.claim)))) {
    const others = [place, ...(claim.left ?? [])]
      .map((it) => it.nodeID)
      .filter((id) => id !== nodeID && (claim.volume === volume || isLost(id)))
      // Another replica may have its data in a copy that this one has left.
      .filter((id) => id === place.nodeID || !isClaimedOn(tx, claim.volume, id));
    if (others.length > 0) forgetCopies(tx, claim.volume, new Set(others));
  }
  const isOfJob = ({ service, slot = JOB_SLOT }: RestoredCopy["users"][number]) =>
    slot === JOB_SLOT && names.has(service) && !isGlobal(tx, service);
  for (const { volume: name, place, users: own } of usedCopies(tx))
    if (name === volume && isLost(place.nodeID) && own.some(isOfJob))
      forgetCopies(tx, volume, new Set([place.nodeID]));
}

function isClaimedOn(snapshot: Snapshot, volume: string, nodeID: string): boolean {
  return placedClaims(snapshot).some(
    ({ claim, place }) => claim.volume === volume && place.nodeID === nodeID,
  );
}

function isGlobal(snapshot: Snapshot, name: string): boolean {
  const { mode } = snapshot.list("service").find(({ spec }) => spec.name === name)?.spec ?? {};
  return (mode?.global ?? mode?.globalJob) !== undefined;
}

/** Whether a user has removed first the services of a failed restore, and then its half written files. */
export function isAbandoned(snapshot: Snapshot, restore: Restore): boolean {
  const remains = ({ volume, nodeID }: Restore["written"][number]) => {
    const node = snapshot.get("node", nodeID);
    return node !== undefined && hasCopy(node, volume) !== false;
  };
  return (
    restore.state.kind === "failed" &&
    !restore.written.some(remains) &&
    !snapshot.list("service").some((service) => holds(restore, service))
  );
}
