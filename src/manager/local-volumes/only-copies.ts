/** The data that a cluster loses with one node. Pure. */
import { meetsExpressions } from "../../shared/cluster/nodes/constraints.ts";
import type { Node, VolumeClaim } from "../../shared/cluster/objects.ts";
import { followsVolumes } from "../../shared/cluster/volumes/local-volumes.ts";
import type { Snapshot } from "../store/store.ts";
import { recordsOn } from "./stored-records.ts";
import {
  hasReplica,
  isMountedBy,
  leftCopiesOf,
  placedClaims,
  serviceOf,
  spareStateOf,
} from "./volume-claims.ts";

export type OnlyCopy = Pick<VolumeClaim, "volume" | "service">;

/** Leaves out caches, the copies of removed services and of added replicas that are gone, and those that a user has replaced. */
export function onlyCopiesOn(snapshot: Snapshot, node: Node): readonly OnlyCopy[] {
  const ofReplicas = placedClaims(snapshot)
    .filter(({ claim, place }) =>
      [place, ...leftCopiesOf(claim)].some(
        ({ nodeID, isUnknown, isCopied }) => nodeID === node.id && !isUnknown && !isCopied,
      ),
    )
    .map(({ claim }) => claim)
    .filter((claim) => claim.isAdded !== true || hasReplica(snapshot, claim));
  // Each task of a global service has files of its own, so only the last ones on its nodes count.
  const elsewhere = snapshot
    .list("node")
    .filter((other) => other.id !== node.id)
    .flatMap((other) =>
      globalCopiesOn(other).filter((copy) =>
        meetsExpressions(
          serviceOf(snapshot, copy)?.spec.taskTemplate.placement?.constraints,
          other,
        ),
      ),
    );
  const ofGlobals = globalCopiesOn(node).filter(({ service }) =>
    elsewhere.every((other) => other.service !== service),
  );
  return [...ofReplicas, ...ofGlobals].filter((copy) => {
    const service = serviceOf(snapshot, copy);
    return service && followsVolumes(service.spec.labels) && isMountedBy(service, copy.volume);
  });
}

function globalCopiesOn(node: Node): readonly OnlyCopy[] {
  return recordsOn(node)
    .filter(({ volume, state, loss }) => {
      return state.kind === "files" && (loss ?? spareStateOf(node, volume)) === undefined;
    })
    .flatMap(({ volume, writers }) =>
      writers.flatMap(({ service, slot }) => (slot === undefined ? { volume, service } : [])),
    );
}
