/** The transactions of a move. Each leaves exactly one of its two copies usable. */

import { ConflictError, NotFoundError } from "../../base/errors.ts";
import { command } from "../../base/text/shell-command.ts";
import {
  MOVE_PHASES,
  type MovePhase,
  type Node,
  type UnusableCopy,
  type VolumeMove,
} from "../../shared/cluster/objects.ts";
import { isWanted } from "../../shared/cluster/tasks/task-lifecycle.ts";
import {
  markOf,
  putMarks,
  supersedeCopy,
  unusableCopies,
  volumeMoves,
} from "../local-volumes/move-marks.ts";
import { isSameHost } from "../local-volumes/rejoined-hosts.ts";
import { recordOn } from "../local-volumes/stored-records.ts";
import { returnToCopy } from "../local-volumes/volume-choices.ts";
import { putClaims, withLeft } from "../local-volumes/volume-claim-writes.ts";
import {
  claimantOf,
  locationOf,
  type PlacedClaim,
  placedClaims,
} from "../local-volumes/volume-claims.ts";
import { findCluster, findNode } from "../store/queries/finders.ts";
import type { Snapshot, Transaction } from "../store/store.ts";
import { awaitedBy, failureOf } from "./move-progress.ts";
import { usersOn } from "./move-users.ts";

export function findMove(snapshot: Snapshot, id: string): VolumeMove {
  const move = volumeMoves(snapshot).find((each) => each.id === id);
  if (move !== undefined) return move;
  throw new NotFoundError(
    "the managers have ended the move, after a change of the leader or a pause of the command",
  );
}

export function beginMove(tx: Transaction, begun: Omit<VolumeMove, "phase" | "renewals">): void {
  const move = { ...begun, phase: "preparing", renewals: 0 } as const;
  // The receiver creates an empty volume. An earlier move's copy keeps its state until the first write.
  const target = findNode(tx, move.to.nodeID);
  const created = partialCopies(move).filter(
    ({ volume }) => markOf(tx, volume, target) === undefined,
  );
  putMarks(tx, [...unusableCopies(tx), ...created]);
  putMoves(tx, [...volumeMoves(tx), move]);
}

function partialCopies({ id, volumes, to }: VolumeMove): readonly UnusableCopy[] {
  return volumes.map((volume) => ({ volume, place: to, state: "partial", moveID: id }));
}

/** Renews the move. It also enters `wanted`, if that is the next phase and nothing is awaited. */
export function advanceMove(tx: Transaction, id: string, wanted?: MovePhase): void {
  const move = findMove(tx, id);
  const failure = failureOf(tx, move);
  if (failure !== undefined) throw new ConflictError(failure);
  const [awaited] = awaitedBy(tx, move);
  const isNext =
    wanted !== undefined && wanted === MOVE_PHASES[MOVE_PHASES.indexOf(move.phase) + 1];
  const phase = isNext && awaited === undefined ? wanted : move.phase;
  if (phase === "copying" && move.phase !== "copying")
    putMarks(tx, [...marksBesideTarget(tx, move), ...partialCopies(move)]);
  if (phase === "moved" && move.phase !== "moved") exchangeCopies(tx, move);
  const renewed = { ...move, phase, renewals: move.renewals + 1 };
  putMoves(
    tx,
    volumeMoves(tx).map((each) => (each.id === id ? renewed : each)),
  );
}

function exchangeCopies(tx: Transaction, move: VolumeMove): void {
  const { volumes, from, to } = move;
  putMarks(tx, marksBesideTarget(tx, move));
  for (const volume of volumes) {
    supersedeCopy(tx, volume, move);
    handLineage(tx, volume, move);
  }
  // These are pending, so no node has received them.
  for (const task of usersOn(tx, from.nodeID, volumes).filter(isWanted))
    tx.put("task", { ...task, nodeID: to.nodeID });
}

/** The target records the source's generations before its next writer starts. */
function handLineage(tx: Transaction, volume: string, { from, to }: VolumeMove): void {
  const [source, target] = [findNode(tx, from.nodeID), findNode(tx, to.nodeID)];
  const record = recordOn(source, volume);
  const earlier = record ?? source.movedCopies?.find((each) => each.volume === volume);
  const continues = [...(earlier?.continues ?? []), ...(record ? [record.generation] : [])];
  const others = (target.movedCopies ?? []).filter((each) => each.volume !== volume);
  tx.put("node", { ...target, movedCopies: [...others, { volume, continues }] });
}

/** Ends the freeze and removes the temporary objects. The marks stay. */
export function endMove(tx: Transaction, id: string): void {
  const parts = volumeMoves(tx).find((move) => move.id === id)?.parts;
  if (parts === undefined) return;
  const remove = (kind: "service" | "secret" | "network", ids: readonly string[]) => {
    for (const each of ids) if (tx.get(kind, each) !== undefined) tx.delete(kind, each);
  };
  remove("service", [parts.sender, parts.receiver, ...parts.fetchers]);
  remove("secret", parts.secrets);
  remove("network", [parts.network]);
  putMoves(
    tx,
    volumeMoves(tx).filter((move) => move.id !== id),
  );
}

/** `weft volume return`. With `isForced` it takes a move's stale source into use again, as after the loss of the target. */
export function returnToUsableCopy(
  tx: Transaction,
  volume: string,
  node: Node,
  isForced: boolean,
): void {
  const place = locationOf(node);
  if (volumeMoves(tx).some(({ volumes }) => volumes.includes(volume)))
    throw new ConflictError(`volume ${volume} is moving: wait for the end of 'weft volume move'`);
  const mark = markOf(tx, volume, node);
  if (mark === undefined) return returnToCopy(tx, volume, node);
  if (mark.state === "partial" || !isForced) {
    const force =
      mark.state === "stale" ? ". To continue with the data from before the move, add --force" : "";
    throw new ConflictError(
      `the copy on ${place.name} is ${mark.state}: bring the data there with ${command("weft", "volume", "move", volume, place.name)}${force}`,
    );
  }
  const lifted = unusableCopies(tx).filter(({ moveID }) => moveID === mark.moveID);
  putMarks(
    tx,
    unusableCopies(tx).filter((copy) => !lifted.includes(copy)),
  );
  const wasThere = ({ claim }: PlacedClaim) =>
    lifted.some(
      (copy) => copy.volume === claim.volume && copy.claimants?.includes(claimantOf(claim)),
    );
  const claims = placedClaims(tx);
  putClaims(
    tx,
    claims.map((each) =>
      wasThere(each) ? { ...each, claim: withLeft(each.claim, [place]) } : each,
    ),
  );
  if (claims.some(wasThere)) returnToCopy(tx, volume, node);
}

function marksBesideTarget(
  snapshot: Snapshot,
  { volumes, to }: VolumeMove,
): readonly UnusableCopy[] {
  const target = findNode(snapshot, to.nodeID);
  return unusableCopies(snapshot).filter(
    (copy) => !(volumes.includes(copy.volume) && isSameHost(snapshot, copy.place, target)),
  );
}

function putMoves(tx: Transaction, moves: readonly VolumeMove[]): void {
  const cluster = findCluster(tx);
  if (cluster !== undefined) tx.put("cluster", { ...cluster, volumeMoves: moves });
}
