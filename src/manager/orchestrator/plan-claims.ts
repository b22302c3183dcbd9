/** Decides which node has each slot's data, from the running tasks and the nodes' lists of volumes. Pure. */
import { onceForEach } from "../../base/data/memo.ts";
import { hasVolume } from "../../shared/cluster/local-volumes.ts";
import type { Service, Task, VolumePlace } from "../../shared/cluster/objects.ts";
import { isDownWith, isWanted } from "../../shared/cluster/task-lifecycle.ts";
import { withLeft } from "../store/queries/volume-claim-writes.ts";
import {
  claimKeyOf,
  claimsMadeBy,
  type PlacedClaim,
  placedClaims,
  placeOf,
} from "../store/queries/volume-claims.ts";
import type { Snapshot } from "../store/store.ts";
import { isRunning } from "./slots.ts";

/** A task that was given up runs on a node that may not have returned. */
export function isWriting(task: Task): boolean {
  return isRunning(task) && isWanted(task) && task.orchestration?.isGivenUp !== true;
}

/** All claims as they should be. A claim ends with its volume, and outlives its service. */
export function planClaims(snapshot: Snapshot): readonly PlacedClaim[] {
  const exists = (volume: string, { nodeID }: VolumePlace) => {
    const node = snapshot.get("node", nodeID);
    return node === undefined || hasVolume(node, volume) !== false;
  };
  const writers = writersOf(snapshot).filter(({ claim, place }) => exists(claim.volume, place));
  const replicas = replicasByName(snapshot.list("service"));
  const kept = withoutSucceeded(placedClaims(snapshot), writers, replicas).filter(
    ({ claim, place }) => exists(claim.volume, place),
  );
  const claims = new Map(kept.map((each) => [claimKeyOf(each.claim), each]));
  const taken = new Set(
    kept.filter(({ claim }) => claim.slot <= (replicas.get(claim.service) ?? 0)).map(replicaCopyOf),
  );
  for (const [key, ofSlot] of Map.groupBy(writers, ({ claim }) => claimKeyOf(claim))) {
    const [writer] = ofSlot as [PlacedClaim];
    const held = claims.get(key);
    if (held === undefined) claims.set(key, writer);
    else if (ofSlot.some(({ place }) => place.nodeID === held.place.nodeID)) continue;
    // A replica that was moved to another replica's copy keeps its claim, and returns with the next update.
    else if (!taken.has(replicaCopyOf(writer))) claims.set(key, movedTo(writer.place, held));
  }
  return Array.from(claims.values(), ({ claim, place }) => ({
    claim: withLeft(
      claim,
      claim.left?.filter((each) => exists(claim.volume, each)),
    ),
    place,
  }));
}

function writersOf(snapshot: Snapshot): readonly PlacedClaim[] {
  return snapshot.list("node").flatMap((node) =>
    claimingAmong(snapshot.tasksOfNode(node.id))
      .filter((task) => !isDownWith(task, node))
      .flatMap(claimsMadeBy)
      .map((claim) => ({ claim, place: placeOf(node) })),
  );
}

const claimingAmong = onceForEach((tasks: readonly Task[]) =>
  tasks.filter((task) => claimsMadeBy(task).length > 0 && isWriting(task)),
);

/** A damaged service may lack its spec. */
const replicasByName = onceForEach(
  (services: readonly Service[]): ReadonlyMap<string, number> =>
    new Map(services.map(({ spec }) => [spec?.name, spec?.mode?.replicated?.replicas ?? 0])),
);

/** Leaves out the claims of removed services on copies that another service writes. They would only pile up. */
function withoutSucceeded(
  claims: readonly PlacedClaim[],
  writers: readonly PlacedClaim[],
  services: ReadonlyMap<string, number>,
): readonly PlacedClaim[] {
  const written = new Set(writers.filter(({ claim }) => services.has(claim.service)).map(copyOf));
  return claims.filter((each) => services.has(each.claim.service) || !written.has(copyOf(each)));
}

/** The claim remembers the copies that it has left. A return to one of them ends that part of its way. */
function movedTo(place: VolumePlace, { claim, place: from }: PlacedClaim): PlacedClaim {
  const way = [...(claim.left ?? []), from];
  const back = way.findIndex(({ nodeID }) => nodeID === place.nodeID);
  return { claim: withLeft(claim, back === -1 ? way : way.slice(0, back)), place };
}

function copyOf({ claim, place }: PlacedClaim): string {
  return `${place.nodeID} ${claim.volume}`;
}

function replicaCopyOf(placed: PlacedClaim): string {
  return `${placed.claim.service} ${copyOf(placed)}`;
}
