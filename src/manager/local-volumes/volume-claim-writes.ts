/** Writes the claims on local volumes to the nodes, and those of removed nodes to the cluster. */

import { defined, present } from "../../base/data/defined.ts";
import type { Node, SpareCopy, VolumeClaim, VolumePlace } from "../../shared/cluster/objects.ts";
import { isMissing } from "../../shared/cluster/volumes/copy-records.ts";
import { hasCopy } from "../../shared/cluster/volumes/local-volumes.ts";
import { decodeRecords, encodeRecord } from "../../shared/cluster/volumes/record-format.ts";
import { findCluster } from "../store/queries/finders.ts";
import type { Transaction } from "../store/store.ts";
import { earlierNodesOf, laterNodeOf } from "./rejoined-hosts.ts";
import { claimsOn, leftCopiesOf, type PlacedClaim } from "./volume-claims.ts";

/** Claims of removed nodes that the cluster keeps. The oldest ones are forgotten, and cause no warning. */
const LOST_CLAIMS_MAX = 1_000;

/** Replaces all claims. Unchanged objects keep their versions. */
export function putClaims(tx: Transaction, claims: readonly PlacedClaim[]): void {
  const byNode = Map.groupBy(claims, ({ place }) => place.nodeID);
  for (const { volumeClaims: before, ...node } of tx.list("node")) {
    const volumeClaims = byNode.get(node.id)?.map(({ claim }) => claim);
    if (volumeClaims !== undefined) tx.put("node", { ...node, volumeClaims });
    else if (before !== undefined) tx.put("node", node);
  }
  const found = findCluster(tx);
  if (found === undefined) return;
  const { lostVolumeClaims: before, ...cluster } = found;
  const lost = claims.filter(({ place }) => tx.get("node", place.nodeID) === undefined);
  const lostVolumeClaims = lost.slice(-LOST_CLAIMS_MAX);
  if (lost.length > 0) tx.put("cluster", { ...cluster, lostVolumeClaims });
  else if (before !== undefined) tx.put("cluster", cluster);
}

/** Replaces a node's records. The last one of a volume counts. */
export function putSpareCopies(tx: Transaction, node: Node, copies: readonly SpareCopy[]): void {
  const { spareCopies: before, ...rest } = node;
  if (before === undefined && copies.length === 0) return;
  const spareCopies = [...new Map(copies.map((copy) => [copy.volume, copy])).values()];
  tx.put("node", { ...rest, ...present({ spareCopies }) });
}

/** Records that the node's present copy and its lost ones were given up. */
export function putForgotten(tx: Transaction, volume: string, nodeID: string): void {
  acceptLoss(tx, volume, nodeID);
  putSpare(tx, volume, nodeID);
}

/** Records that no task needs the node's copy, unless a replica has its data there. */
export function putSpare(tx: Transaction, volume: string, nodeID: string): void {
  const node = tx.get("node", nodeID);
  if (node === undefined || hasCopy(node, volume) !== true || claimsOn(node).has(volume)) return;
  putSpareCopies(tx, node, [...(node.spareCopies ?? []), { volume, state: "forgotten" }]);
}

/** Gives up the host's missing copies of the volume, also for the case that they return. Its earlier nodes have only such copies. */
export function acceptLoss(tx: Transaction, volume: string, nodeID: string): void {
  const host = tx.get("node", nodeID);
  for (const node of host === undefined ? [] : [host, ...earlierNodesOf(tx, host)]) {
    if (node.copyRecords === undefined) continue;
    const isRetired = laterNodeOf(tx, node) !== undefined;
    const copyRecords = decodeRecords(node.copyRecords).map((each) => {
      const isLost = each.volume === volume && (isMissing(each) || isRetired);
      return encodeRecord(isLost ? { ...each, loss: "accepted" } : each);
    });
    tx.put("node", { ...node, copyRecords });
  }
}

export function withLeft(before: VolumeClaim, left: readonly VolumePlace[] = []): VolumeClaim {
  const { left: _left, ...claim } = before;
  return left.length === 0 ? claim : { ...claim, left };
}

/** The claim on another copy, with these copies beside it. */
export function claimOn(
  { nodeID, name, firstUse }: VolumePlace,
  { volume, service, slot }: VolumeClaim,
  left: readonly VolumePlace[] = [],
): PlacedClaim {
  return {
    claim: withLeft({ volume, service, slot, ...defined({ firstUse }) }, left),
    place: { nodeID, name },
  };
}

/** Ends a claim. The copy that its replica has written before takes over, so that it is not forgotten. */
export function withoutOwnCopy(claim: VolumeClaim): readonly PlacedClaim[] {
  const written = leftCopiesOf(claim).filter(({ isUnknown }) => isUnknown !== true);
  return written.slice(-1).map((last) => claimOn(last, claim, written.slice(0, -1)));
}
