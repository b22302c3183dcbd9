/** Finds the copies of a local volume that have the data which a task lacks. */
import { onceForEach } from "../../base/data/memo.ts";
import { meetsExpressions } from "../../shared/cluster/nodes/constraints.ts";
import type { Task, VolumePlace } from "../../shared/cluster/objects.ts";
import { hasEnded } from "../../shared/cluster/tasks/task-lifecycle.ts";
import { hasCopy, hasFiles } from "../../shared/cluster/volumes/local-volumes.ts";
import type { Snapshot } from "../store/store.ts";
import { claimKeyOf, claimsMadeBy, leftCopiesOf, type PlacedClaim } from "./volume-claims.ts";

const indexOf = onceForEach((claims: readonly PlacedClaim[]) => ({
  byKey: new Map(claims.map((each) => [claimKeyOf(each.claim), each])),
  byVolume: Map.groupBy(claims, ({ claim }) => claim.volume),
}));

/** The other nodes with the data that the task should have, the oldest copy first. */
export function dataElsewhere(
  snapshot: Snapshot,
  claims: readonly PlacedClaim[],
  task: Task,
  volume: string,
): readonly VolumePlace[] {
  const { byKey, byVolume } = indexOf(claims);
  const isHere = ({ place }: PlacedClaim) => place.nodeID === task.nodeID;
  const made = claimsMadeBy(task).find((claim) => claim.volume === volume);
  const own = made && byKey.get(claimKeyOf(made));
  const exists = ({ place }: PlacedClaim) => {
    const node = snapshot.get("node", place.nodeID);
    if (node === undefined) return true;
    const isEmpty = node.status.state === "ready" && hasFiles(node, volume) === false;
    return !isEmpty && hasCopy(node, volume) !== false;
  };
  if (own !== undefined) {
    const written = [...leftCopiesOf(own.claim), ...(exists(own) ? [own.place] : [])];
    const elsewhere = written.filter(({ nodeID }) => nodeID !== task.nodeID);
    // A writer on its own copy lacks nothing, also if another service has a volume of that name.
    if (elsewhere.length > 0 || isHere(own)) return elsewhere;
  }
  const { name } = task.serviceAnnotations;
  const all = byVolume.get(volume) ?? [];
  // Replicas of a writer have copies of their own.
  if (
    made !== undefined &&
    all.some(({ claim }) => claim.service === name && claim.slot !== task.slot)
  )
    return [];
  const others = all.filter(({ claim }) => made === undefined || claim.service !== name);
  // A writer that has left its data has its own cause.
  if (others.some(isHere)) return [];
  const wasHere = ({ claim }: PlacedClaim) =>
    claim.left?.some(({ nodeID }) => nodeID === task.nodeID);
  if (hasEnded(task) && others.some(wasHere)) return [];
  // A constraint shows that the user means another volume of the same name.
  const isAllowed = ({ nodeID }: VolumePlace) => {
    const node = snapshot.get("node", nodeID);
    return node === undefined || meetsExpressions(task.spec.placement?.constraints, node);
  };
  return others
    .filter(exists)
    .map(({ place }) => place)
    .filter(isAllowed);
}
