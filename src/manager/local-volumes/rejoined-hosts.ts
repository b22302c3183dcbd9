/** Recognizes a host that has joined again. It is then another node, with the same disks. */
import { onceForEach } from "../../base/data/memo.ts";
import { nodeStateOf } from "../../shared/cluster/nodes/node-state.ts";
import {
  isTaskStateAtLeast,
  type Node,
  type Task,
  type VolumePlace,
} from "../../shared/cluster/objects.ts";
import { hasCopy, writtenVolumesOf } from "../../shared/cluster/volumes/local-volumes.ts";
import type { Snapshot } from "../store/store.ts";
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

/** The nodes under which the same host was a member before. */
export function earlierNodesOf(snapshot: Snapshot, node: Node): readonly Node[] {
  const namesakes = nodesByName(snapshot.list("node")).get(locationOf(node).name) ?? [];
  return namesakes.filter(
    (old) => old.id !== node.id && laterNodeOf(snapshot, old)?.id === node.id,
  );
}

const nodesByName = onceForEach((nodes: readonly Node[]) =>
  Map.groupBy(nodes, (node) => locationOf(node).name),
);

/** The place under its host's new node, if that lists a copy which none of its tasks has made. */
export function rejoinedPlace(snapshot: Snapshot, volume: string, old: VolumePlace): VolumePlace {
  const hasMade = (task: Task) =>
    isTaskStateAtLeast(task.status.state, "preparing") && writtenVolumesOf(task).includes(volume);
  const again = namesakesOf(snapshot, old).find(
    (node) =>
      isSameHost(snapshot, old, node) &&
      hasCopy(node, volume) === true &&
      spareStateOf(node, volume) === undefined &&
      !snapshot.tasksOfNode(node.id).some(hasMade),
  );
  return again === undefined ? old : { ...old, nodeID: again.id };
}
