/** Decides what a node's report changes. README.md has the rules, and `takeReport` applies the result. Pure. */
import { defined } from "../../base/data/defined.ts";
import { meetsExpressions } from "../../shared/cluster/nodes/constraints.ts";
import type {
  CopyRecord,
  CopyWriter,
  Node,
  StoredRecord,
  VolumeClaim,
} from "../../shared/cluster/objects.ts";
import {
  contentOf,
  isMissing,
  isSameWriter,
  JOB_SLOT,
  lastTurnOf,
  supersedes,
} from "../../shared/cluster/volumes/copy-records.ts";
import { hasCopy } from "../../shared/cluster/volumes/local-volumes.ts";
import type { Snapshot } from "../store/store.ts";
import { markOf } from "./move-marks.ts";
import { earlierNodesOf } from "./rejoined-hosts.ts";
import { hasUsersFilesOf, isDeletedOn, recordOn, recordsOn } from "./stored-records.ts";
import { isWaived } from "./unreported-nodes.ts";
import {
  claimKeyOf,
  claimsOn,
  type PlacedClaim,
  placedClaims,
  serviceOf,
  spareStateOf,
} from "./volume-claims.ts";

export type ReportChange =
  /** The replica's latest writes are in this copy, so it takes the claim. The earlier copy is diverged. */
  | { readonly kind: "claim"; readonly claim: VolumeClaim; readonly nodeID: string }
  /** The replica has written this copy, and keeps its claim on another one. */
  | { readonly kind: "diverge"; readonly claim: VolumeClaim; readonly nodeID: string }
  /** A user has brought the replica's files here, so this copy takes the claim. The earlier one is given up. */
  | { readonly kind: "hand over"; readonly claim: VolumeClaim; readonly nodeID: string }
  /** No replica needs this copy, because another one has its writes. */
  | { readonly kind: "give up"; readonly volume: string; readonly nodeID: string }
  /** A move that the store lacks has continued one copy in another. */
  | { readonly kind: "move"; readonly volume: string; readonly from: Node; readonly to: Node }
  /** The node has run a task that the store lacks. So the store is old, and each silent node may have newer data. */
  | { readonly kind: "distrust" };

/** The reported records, each with what the managers know about its loss. */
export function storedRecordsOf(
  snapshot: Snapshot,
  before: Node,
  reported: readonly CopyRecord[],
): readonly StoredRecord[] {
  return reported.map((record) => ({
    ...record,
    ...defined({ loss: lossOf(snapshot, before, record) }),
  }));
}

function lossOf(snapshot: Snapshot, before: Node, record: CopyRecord): StoredRecord["loss"] {
  const { volume, writers, state } = record;
  const old = storedOf(before, record);
  if (old?.loss === "accepted" && old.generation === record.generation) return "accepted";
  if (!("was" in state) || state.was === "none" || state.kind === "replaced") return undefined;
  if (old !== undefined && isMissing(old)) return old.loss;
  // A user who removes first the service and then the volume wants a fresh start.
  const needsIt = ({ serviceID, slot }: CopyWriter) =>
    snapshot.get("service", serviceID) !== undefined &&
    (slot === undefined || claimsOn(before).has(volume));
  const isOpen =
    state.kind === "deleted" ? writers.some(needsIt) : !isUnneeded(snapshot, volume, before);
  return isOpen ? "open" : undefined;
}

/** A lost copy and its successor can lie in one volume, so the generation comes first. */
function storedOf(node: Node, record: CopyRecord): StoredRecord | undefined {
  const ofVolume = recordsOn(node).filter(
    ({ volume, identity }) => volume === record.volume && identity === record.identity,
  );
  return (
    ofVolume.find(({ generation }) => generation === record.generation) ??
    ofVolume.findLast(({ directory }) => directory === undefined || directory === record.directory)
  );
}

/** Whether a move or a user has declared that no replica needs the copy. */
function isUnneeded(snapshot: Snapshot, volume: string, node: Node): boolean {
  return (markOf(snapshot, volume, node) ?? spareStateOf(node, volume)) !== undefined;
}

/** One changed record. The snapshot has the node with its new records, and `before` has the old ones. */
interface Report {
  readonly snapshot: Snapshot;
  readonly before: Node;
  readonly node: Node;
  readonly record: StoredRecord;
  readonly old: StoredRecord | undefined;
}

/** Only a changed record changes a claim, so a user's choice holds until the next write. */
export function readReport(snapshot: Snapshot, before: Node, node: Node): readonly ReportChange[] {
  return [...new Set(recordsOn(node).map(({ volume }) => volume))].flatMap((volume) => {
    const record = recordOn(node, volume);
    if (record === undefined || record.loss === "accepted") return [];
    const report = { snapshot, before, node, record, old: storedOf(before, record) };
    const isSame =
      record.generation === report.old?.generation && record.isSent === report.old.isSent;
    if (isSame && !hasReturned(report)) return [];
    const ofHost = ofEarlierNodes(report);
    if (contentOf(record) === "shared") return ofHost;
    if (isClone(report)) return [{ kind: "give up", volume, nodeID: node.id }];
    const writes = [...ofWriters(report), ...ofStaleCopies(report)];
    return [...ofOldStore(report), ...ofHost, ...writes, ...ofMoves(report, writes)];
  });
}

function hasReturned({ record, old }: Report): boolean {
  return old !== undefined && isMissing(old) && !isMissing(record);
}

function isStored({ snapshot, old, node }: Report, { taskID }: CopyWriter): boolean {
  const wasReported = old?.writers.some((each) => each.taskID === taskID) === true;
  return wasReported || snapshot.get("task", taskID)?.nodeID === node.id;
}

function ofOldStore(report: Report): readonly ReportChange[] {
  const { before, record, old } = report;
  const isNews =
    record.writers.some((writer) => !isStored(report, writer)) || record.isSent !== old?.isSent;
  return before.unreported !== undefined && isNews ? [{ kind: "distrust" }] : [];
}

/** A host that has joined again has kept its copy, or has got a user's files. Its earlier node then has lost nothing. */
function ofEarlierNodes({ snapshot, node, record }: Report): readonly ReportChange[] {
  const { volume, identity, directory } = record;
  const isSameCopy = (each: CopyRecord) =>
    each.volume === volume && each.identity === identity && each.directory === directory;
  return earlierNodesOf(snapshot, node)
    .filter((old) => record.providedAtMs !== undefined || recordsOn(old).some(isSameCopy))
    .map(({ id }) => ({ kind: "give up", volume, nodeID: id }));
}

/** Whether the record came with a copy of another node's disk: all of its writers have run on that node, which still has the copy. */
function isClone({ snapshot, before, node, record }: Report): boolean {
  const hasRunAll = (other: Node) => {
    const original = recordOn(other, record.volume);
    if (other.id === node.id || other.status.state !== "ready") return false;
    if (original?.identity !== record.identity || isMissing(original)) return false;
    return record.writers.every(
      ({ taskID }) =>
        snapshot.get("task", taskID)?.nodeID === other.id ||
        original.writers.some((each) => each.taskID === taskID),
    );
  };
  return before.description === undefined && snapshot.list("node").some(hasRunAll);
}

function ofWriters(report: Report): readonly ReportChange[] {
  const { snapshot, before, node, record, old } = report;
  const { volume } = record;
  // The turns of a joining host may come from another cluster.
  const knownTurn = before.description === undefined ? Number.POSITIVE_INFINITY : lastTurnOf(old);
  const isMarked = markOf(snapshot, volume, node) !== undefined;
  return record.writers.flatMap((writer): readonly ReportChange[] => {
    const { service, slot, turn, taskID } = writer;
    if (slot === undefined || contentOf(record) === "none") return [];
    const claim = { volume, service, slot };
    const held = heldClaimOf(snapshot, claim);
    if (held !== undefined && isHandedOver(report, held))
      return [{ kind: "hand over", claim, nodeID: node.id }];
    // The claims follow the store's own tasks anyway, unless a mark keeps them from the copy.
    const wasReported = old?.writers.some((each) => each.taskID === taskID) === true;
    const isFollowed = wasReported || (isStored(report, writer) && !isMarked);
    if (isFollowed && !hasReturned(report)) return [];
    // A move's mark and a user's choice cover the writes that were known then.
    if (isUnneeded(snapshot, volume, node) && turn <= knownTurn) return [];
    const home = recordOn(snapshot.get("node", held?.place.nodeID ?? ""), volume);
    const turnAtHome = home?.writers.find((each) => isSameWriter(each, writer))?.turn ?? 0;
    const mayMove = turn > knownTurn || serviceOf(snapshot, claim) === undefined;
    return ofWrite(held, claim, node, mayMove && turn >= turnAtHome);
  });
}

function heldClaimOf(snapshot: Snapshot, claim: VolumeClaim): PlacedClaim | undefined {
  return placedClaims(snapshot).find((each) => claimKeyOf(each.claim) === claimKeyOf(claim));
}

/** A drain or a failure ends, so neither shows that the user means these files and not the claimed ones. */
function isHandedOver({ snapshot, node }: Report, { claim, place }: PlacedClaim): boolean {
  if (place.nodeID === node.id || !hasUsersFilesOf(node, claim)) return false;
  const home = snapshot.get("node", place.nodeID);
  if (home === undefined || isDeletedOn(home, claim.volume)) return true;
  const { placement } = serviceOf(snapshot, claim)?.spec.taskTemplate ?? {};
  return !meetsExpressions(placement?.constraints, home);
}

function ofWrite(
  held: PlacedClaim | undefined,
  claim: VolumeClaim,
  node: Node,
  isLatest: boolean,
): readonly ReportChange[] {
  // Only some jobs claim their volumes.
  if (held === undefined ? claim.slot === JOB_SLOT : held.place.nodeID === node.id) return [];
  const takes = held === undefined || (isLatest && !isWaived(node, claim.volume));
  return [{ kind: takes ? "claim" : "diverge", claim, nodeID: node.id }];
}

/** The host has returned to a snapshot, or the store lacks a move from it. A stale copy may then have more than this one. */
function ofStaleCopies({ snapshot, before, node, record, old }: Report): readonly ReportChange[] {
  const { volume } = record;
  if (lastTurnOf(record) >= lastTurnOf(old) && !(record.isSent && before.unreported)) return [];
  const turnOn = (each: Node) => lastTurnOf(recordOn(each, volume));
  // The copy with the latest turn comes last, and so keeps the claim.
  return snapshot
    .list("node")
    .filter((each) => markOf(snapshot, volume, each)?.state === "stale")
    .filter((each) => hasCopy(each, volume) !== false)
    .sort((a, b) => turnOn(a) - turnOn(b))
    .flatMap((stale) =>
      (claimsOn(node).get(volume) ?? []).flatMap((claim) =>
        ofWrite(heldClaimOf(snapshot, claim), claim, stale, turnOn(stale) > turnOn(node)),
      ),
    );
}

/** A write lifts the mark of its copy, so `writes` take part. */
function ofMoves(
  { snapshot, node, record: { volume } }: Report,
  writes: readonly ReportChange[],
): readonly ReportChange[] {
  const isMarked = (each: Node) =>
    markOf(snapshot, volume, each) !== undefined &&
    !writes.some((write) => "nodeID" in write && write.nodeID === each.id);
  const routes = snapshot.list("node").flatMap((other) => [
    { from: node, to: other },
    { from: other, to: node },
  ]);
  const moves = routes.filter(({ from, to }) => {
    const [source, target] = [recordOn(from, volume), recordOn(to, volume)];
    if (!source || !target || !supersedes(target, source)) return false;
    const isGivenUp = target.loss === "accepted" || spareStateOf(to, volume) === "forgotten";
    return !isGivenUp && !isMarked(from) && !isMarked(to);
  });
  return moves.map((route) => ({ kind: "move", volume, ...route }));
}
