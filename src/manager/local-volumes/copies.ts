/** The state of each copy of a local volume. README.md has the rules. Pure. */

import { defined } from "../../base/data/defined.ts";
import { onceForEach } from "../../base/data/memo.ts";
import type { Node, VolumeClaim, VolumePlace } from "../../shared/cluster/objects.ts";
import {
  hasCopy,
  hasFiles,
  hasVolume,
  isInMemory,
  isSharedOn,
} from "../../shared/cluster/volumes/local-volumes.ts";
import type { Snapshot } from "../store/store.ts";
import { markOf } from "./move-marks.ts";
import { recordOn } from "./stored-records.ts";
import {
  leftCopiesOf,
  locationOf,
  type PlacedClaim,
  placedClaims,
  spareStateOf,
} from "./volume-claims.ts";

export type CopyState =
  /** A replica has its data here. */
  | "current"
  /** A replica has written it, and uses another copy. */
  | "diverged"
  /** A replica has its data here, and the volume is gone or has lost its files. */
  | "missing"
  /** The source of a complete move. */
  | "stale"
  /** The target of an incomplete move. */
  | "partial"
  /** It holds no task: it is empty, lies in memory or on shared storage, only readers have used it, or a user has given it up. */
  | "spare"
  /** The node lists it, and no replica is known to have written it. */
  | "unknown";

export interface Copy {
  readonly volume: string;
  readonly place: VolumePlace;
  /** Undefined if it was removed. */
  readonly node: Node | undefined;
  readonly state: CopyState;
  /** The replicas that have their data here. */
  readonly claims: readonly VolumeClaim[];
  /** The replicas that have left it or passed it over. Each place has the times of that replica's use. */
  readonly leftBy: readonly PlacedClaim[];
}

export function copiesOf(snapshot: Snapshot, volume: string): readonly Copy[] {
  const records = recordsOf(placedClaims(snapshot)).get(volume) ?? new Map<string, Records>();
  const unrecorded = snapshot
    .list("node")
    .filter((node) => !records.has(node.id))
    .filter(
      (node) => hasVolume(node, volume) === true || markOf(snapshot, volume, node) !== undefined,
    )
    .map((node): Records => ({ place: locationOf(node), claims: [], leftBy: [] }));
  return [...records.values(), ...unrecorded].map((each) => {
    const copy = { ...each, volume, node: snapshot.get("node", each.place.nodeID) };
    return { ...copy, state: stateOf(snapshot, copy) };
  });
}

export function copyOn(snapshot: Snapshot, volume: string, nodeID: string): Copy | undefined {
  return copiesOf(snapshot, volume).find(({ place }) => place.nodeID === nodeID);
}

function stateOf(
  snapshot: Snapshot,
  { volume, node, claims, leftBy }: Omit<Copy, "state">,
): CopyState {
  const mark = node && markOf(snapshot, volume, node);
  if (mark !== undefined) return mark.state;
  if (isInMemory(node, volume) || isSharedOn(node, volume)) return "spare";
  if (claims.length === 0) {
    if (leftBy.some(({ place }) => place.isUnknown !== true)) return "diverged";
    const isEmpty = node !== undefined && hasFiles(node, volume) === false;
    return isEmpty || spareStateOf(node, volume) !== undefined ? "spare" : "unknown";
  }
  return node !== undefined && hasCopy(node, volume) === false ? "missing" : "current";
}

/** Whether the node has seen files in the copy that no task has written. */
export function isUsersCopy({ state, node, volume }: Copy): boolean {
  if (state !== "unknown" || node === undefined) return false;
  return hasFiles(node, volume) === true && recordOn(node, volume) === undefined;
}

/** Whether a move keeps tasks from the copy. */
export function isUnusable(state: CopyState | undefined): state is "stale" | "partial" {
  return state === "stale" || state === "partial";
}

/** All copies with writes of the claim's replica, the present one last. Empty unless it has left one. */
export function divergedCopiesOf({ claim, place }: PlacedClaim): readonly VolumePlace[] {
  const others = leftCopiesOf(claim).filter(({ isUnknown }) => isUnknown !== true);
  return others.length === 0
    ? []
    : [...others, { ...place, ...defined({ firstUse: claim.firstUse }) }];
}

interface Records {
  readonly place: VolumePlace;
  readonly claims: VolumeClaim[];
  readonly leftBy: PlacedClaim[];
}

/** By volume and node ID. */
const recordsOf = onceForEach((claims: readonly PlacedClaim[]) => {
  const volumes = new Map<string, Map<string, Records>>();
  const at = (volume: string, { nodeID, name }: VolumePlace): Records => {
    const nodes = volumes.get(volume) ?? new Map<string, Records>();
    const records = nodes.get(nodeID) ?? { place: { nodeID, name }, claims: [], leftBy: [] };
    volumes.set(volume, nodes.set(nodeID, records));
    return records;
  };
  for (const { claim, place } of claims) {
    at(claim.volume, place).claims.push(claim);
    for (const left of leftCopiesOf(claim))
      at(claim.volume, left).leftBy.push({ claim, place: left });
  }
  return volumes;
});
