/** The copies that no task may use or create, whether it follows its volumes or not. Pure. */

import { defined, present } from "../../base/data/defined.ts";
import { onceForEach } from "../../base/data/memo.ts";
import type { CopyWriter, Labels, Node, StoredRecord, Task } from "../../shared/cluster/objects.ts";
import { sameValue } from "../../shared/cluster/same-value.ts";
import { asReplica } from "../../shared/cluster/tasks/one-off.ts";
import { contentOf, isBoundPath } from "../../shared/cluster/volumes/copy-records.ts";
import {
  bindsAgainOn,
  directoriesOn,
  followsVolumes,
  hasCopy,
  hasFiles,
  hasVolume,
  mountedVolumesOf,
} from "../../shared/cluster/volumes/local-volumes.ts";
import type { Snapshot } from "../store/store.ts";
import { awaitedFormerCopiesOf } from "./former-copies.ts";
import { isWorthKeeping, lossesOn } from "./losses.ts";
import { freezeOf, isCopier, markOf, sentVolumesOf } from "./move-marks.ts";
import { recordsOn } from "./stored-records.ts";
import { claimsOn, serviceOf } from "./volume-claims.ts";
import { staysWithVolumes } from "./volume-policy.ts";

export interface ClosedCopy {
  readonly volume: string;
  readonly state: "stale" | "partial" | "moving" | "missing";
}

/** The copy that keeps the task from this node. */
export function closedCopyOn(snapshot: Snapshot, task: Task, node: Node): ClosedCopy | undefined {
  const [mark] = mountedVolumesOf(task).flatMap((volume) => markOf(snapshot, volume, node) ?? []);
  if (mark && !isCopier(snapshot, task)) return { volume: mark.volume, state: mark.state };
  const frozen = freezeOf(snapshot, task, node.id)?.volumes[0];
  if (frozen !== undefined) return { volume: frozen, state: "moving" };
  const { volumes, files, shares } = requiredOn(snapshot, task, node);
  // Only the node knows whether a volume that it has yet to create would be on shared storage.
  const volume =
    volumes.find((name) => hasVolume(node, name) === false) ??
    files.find(
      (name) =>
        hasCopy(node, name) === false &&
        (isCopier(snapshot, task) || !bindsAgainOn(node, task, name)),
    ) ??
    shares.find((name) => hasFiles(node, name) === false && !hasCopy(node, name));
  return volume === undefined ? undefined : { volume, state: "missing" };
}

/** The node checks these itself. Files may vanish after the task's assignment, as in a reboot. */
export function withRequiredVolumes(snapshot: Snapshot, task: Task, node: Node): Task {
  const { volumes, files, shares } = requiredOn(snapshot, task, node);
  const { requiredVolumes, requiredFiles, requiredShares, ...rest } = task;
  const required = present({
    requiredVolumes: volumes,
    requiredFiles: files,
    requiredShares: shares,
  });
  const before = defined({ requiredVolumes, requiredFiles, requiredShares });
  return sameValue(required, before) ? task : { ...rest, ...required };
}

/** The volumes that must exist, and the directories that must not be empty: on the node's disks, and on shared storage. */
function requiredOn(
  snapshot: Snapshot,
  task: Task,
  node: Node,
): Record<"volumes" | "files" | "shares", readonly string[]> {
  // If the Engine created the sender's volume, the move would overwrite an old copy with an empty one.
  if (isCopier(snapshot, task)) {
    const volumes = sentVolumesOf(snapshot, task) ?? [];
    return { volumes, files: volumes.filter((name) => claimsOn(node).has(name)), shares: [] };
  }
  const names = directoriesOn(node, task).filter((name) => !task.oneOff?.restores?.includes(name));
  if (names.length === 0) return { volumes: [], files: [], shares: [] };
  const records = [...recordsOn(node).filter(isWorthKeeping), ...lossesOn(snapshot, node)];
  const successors = awaitedFormerCopiesOf(snapshot, asReplica(task)).map(
    ({ successor }) => successor,
  );
  const files = names.filter(
    (name) =>
      successors.includes(name) || isAwaited(snapshot, asReplica(task), node, name, records),
  );
  return {
    volumes: files.filter((name) => !isBoundPath(name) && !bindsAgainOn(node, task, name)),
    files,
    shares: names.filter((name) => isOfShare(snapshot, asReplica(task), node, name)),
  };
}

/** The Engine creates a missing volume for any container. A service that stays would take that for its data. */
function isAwaited(
  snapshot: Snapshot,
  task: Task,
  node: Node,
  name: string,
  records: readonly StoredRecord[],
): boolean {
  const stays = (writer: Pick<CopyWriter, "service">, ifRemoved?: Labels) => {
    const labels = serviceOf(snapshot, writer)?.spec.labels ?? ifRemoved;
    return labels !== undefined && staysWithVolumes(snapshot, labels);
  };
  // Global services have no claims. A removed writer may be this task's service under its earlier name.
  const isAwaitedBy = (writer: CopyWriter) =>
    writer.slot === undefined && stays(writer, task.serviceAnnotations.labels);
  const claims = claimsOn(node).get(name) ?? [];
  return (
    claims.some((claim) => claim.wasListed && stays(claim)) ||
    records.some(
      (it) => it.volume === name && contentOf(it) !== "shared" && it.writers.some(isAwaitedBy),
    )
  );
}

/** Whether the task's service has had the directory on shared storage. A global one may differ from node to node. */
function isOfShare(snapshot: Snapshot, task: Task, node: Node, name: string): boolean {
  if (!followsVolumes(task.serviceAnnotations.labels)) return false;
  const ofName = (each: Node) => recordsOn(each).filter(({ volume }) => volume === name);
  const isOfService = (record: StoredRecord) =>
    contentOf(record) === "shared" &&
    isWorthKeeping(record) &&
    record.writers.some(({ service }) => service === task.serviceAnnotations.name);
  if (ofName(node).length > 0 || task.slot === undefined) return ofName(node).some(isOfService);
  return sharesAmong(snapshot.list("node")).get(name)?.some(isOfService) === true;
}

const sharesAmong = onceForEach((nodes: readonly Node[]) =>
  Map.groupBy(
    nodes.flatMap(recordsOn).filter((record) => contentOf(record) === "shared"),
    ({ volume }) => volume,
  ),
);
