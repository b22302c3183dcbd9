/** Recognizes a host that has joined again. It is then another node, with the same disks. */
import { onceForEach } from "../../base/data/memo.ts";
import { nodeStateOf } from "../../shared/cluster/nodes/node-state.ts";
import {
  isTaskStateAtLeast,
  type Node,
  type Task,
  type VolumePlace,
} from "../../shared/cluster/objects.ts";
import { isWanted } from "../../shared/cluster/tasks/task-lifecycle.ts";
import {
  followedVolumesOf,
  hasVolume,
  writtenVolumesOf,
} from "../../shared/cluster/volumes/local-volumes.ts";
import type { Snapshot, Transaction } from "../store/store.ts";
import { dismiss } from "./dismissals.ts";
import { putForgotten } from "./volume-claim-writes.ts";
import { locationOf, spareStateOf } from "./volume-claims.ts";

/** The other members with the place's name, the newest first. */
export function namesakesOf(snapshot: Snapshot, { nodeID, name }: VolumePlace): readonly Node[] {
  return (membersByName(snapshot.list("node")).get(name) ?? []).filter(({ id }) => id !== nodeID);
}

const membersByName = onceForEach((nodes: readonly Node[]) =>
  Map.groupBy(
    nodes
      .filter((node) => nodeStateOf(node).kind !== "left")
      .sort((a, b) => b.createdAt.localeCompare(a.createdAt)),
    (node) => locationOf(node).name,
  ),
);

/** A reset host has not left, and two hosts can have one name. So the later node also needs the silent one's address. */
export function isSameHost(snapshot: Snapshot, place: VolumePlace, node: Node): boolean {
  if (place.nodeID === node.id) return true;
  if (place.name !== locationOf(node).name) return false;
  const old = snapshot.get("node", place.nodeID);
  if (old === undefined || nodeStateOf(old).kind === "left") return true;
  const { state, addr } = old.status;
  return state !== "ready" && addr === node.status.addr && old.createdAt < node.createdAt;
}

/** The node under which the same host has joined again. */
export function laterNodeOf(snapshot: Snapshot, old: Node): Node | undefined {
  const place = locationOf(old);
  return namesakesOf(snapshot, place).find((node) => isSameHost(snapshot, place, node));
}

/** The place under its host's new node, if that lists a copy which none of its tasks has made. */
export function rejoinedPlace(snapshot: Snapshot, volume: string, old: VolumePlace): VolumePlace {
  const hasMade = (task: Task) =>
    isTaskStateAtLeast(task.status.state, "preparing") && writtenVolumesOf(task).includes(volume);
  const again = namesakesOf(snapshot, old).find(
    (node) =>
      isSameHost(snapshot, old, node) &&
      hasVolume(node, volume) === true &&
      spareStateOf(node, volume) === undefined &&
      !snapshot.tasksOfNode(node.id).some(hasMade),
  );
  return again === undefined ? old : { ...old, nodeID: again.id };
}

/** A host's earlier node never returns. So no slot waits for its tasks, and no task for the copies in its last list. */
export function retireEarlierNodes(tx: Transaction): void {
  for (const old of tx.list("node").filter((each) => nodeStateOf(each).kind !== "ready")) {
    const again = laterNodeOf(tx, old);
    if (again === undefined) continue;
    for (const task of tx.tasksOfNode(old.id))
      if (isWanted(task) && followedVolumesOf(task).length > 0) dismiss(tx, task);
    for (const volume of old.description?.localVolumes ?? [])
      if (hasVolume(again, volume) === true) putForgotten(tx, volume, old.id);
  }
}
