/** The copies that have had files, and are gone or empty. Pure. */
import type { Node, StoredRecord } from "../../shared/cluster/objects.ts";
import { contentOf, isMissing } from "../../shared/cluster/volumes/copy-records.ts";
import type { Snapshot } from "../store/store.ts";
import { earlierNodesOf } from "./rejoined-hosts.ts";
import { openLossesOn, recordsOn } from "./stored-records.ts";

/** Whether the copy may have files that no user has given up or replaced. */
export function isWorthKeeping(record: StoredRecord): boolean {
  return contentOf(record) !== "none" && record.loss === (isMissing(record) ? "open" : undefined);
}

/**
 * The lost copies of the node's host. A reinstalled host has no records, so those of its earlier node count. Claims
 * already keep the volumes of replicas there.
 */
export function lossesOn(snapshot: Snapshot, node: Node | undefined): readonly StoredRecord[] {
  if (node === undefined) return [];
  const isUnclaimed = ({ writers }: StoredRecord) => writers.some(({ slot }) => slot === undefined);
  const earlier = earlierNodesOf(snapshot, node)
    .flatMap(recordsOn)
    .filter((record) => contentOf(record) === "files" && isUnclaimed(record));
  return [...openLossesOn(node), ...earlier.filter(isWorthKeeping)];
}
