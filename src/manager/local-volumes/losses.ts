/** The copies that have had files, and are gone or empty. Pure. */
import { onceForEach } from "../../base/data/memo.ts";
import type { Node, StoredRecord, Task } from "../../shared/cluster/objects.ts";
import {
  contentOf,
  isBoundPath,
  isMissing,
  isSameWriter,
  writerOf,
} from "../../shared/cluster/volumes/copy-records.ts";
import { directoriesOn, hasCopy } from "../../shared/cluster/volumes/local-volumes.ts";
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
  const isUnclaimed = ({ volume, writers }: StoredRecord) =>
    isBoundPath(volume) || writers.some(({ slot }) => slot === undefined);
  const earlier = earlierNodesOf(snapshot, node)
    .flatMap(recordsOn)
    .filter((record) => contentOf(record) === "files" && isUnclaimed(record));
  return [...openLossesOn(node), ...earlier.filter(isWorthKeeping)];
}

/** The source of a bind mount that the task's replica has written last, and that has lost its files. */
export function lostPathOf(
  snapshot: Snapshot,
  task: Task,
): { readonly path: string; readonly node: Node } | undefined {
  if (task.slot === undefined) return undefined;
  const nodes = snapshot.list("node");
  const turnIn = ({ writers }: StoredRecord) =>
    writers.find((writer) => isSameWriter(writer, writerOf(task)))?.turn ?? -1;
  for (const { node, record } of lostPathsAmong(nodes)) {
    const { volume: path } = record;
    if (turnIn(record) < 0 || !directoriesOn(node, task).includes(path)) continue;
    const isLater = (other: StoredRecord) =>
      other.volume === path && turnIn(other) > turnIn(record);
    if (!nodes.flatMap(recordsOn).some(isLater)) return { path, node };
  }
  return undefined;
}

const lostPathsAmong = onceForEach((nodes: readonly Node[]) =>
  nodes.flatMap((node) =>
    openLossesOn(node)
      .filter((record) => isBoundPath(record.volume) && contentOf(record) !== "shared")
      .filter(({ volume }) => hasCopy(node, volume) === false)
      .map((record) => ({ node, record })),
  ),
);
