/** Ends the moves whose command has gone, and the marks whose volume has. */
import type { Clock, Timer } from "../../base/clock.ts";
import { Reconciler, type Startable } from "../../base/lifecycle.ts";
import type { Logger } from "../../base/logger.ts";
import type { UnusableCopy, VolumeMove } from "../../shared/cluster/objects.ts";
import { hasVolume } from "../../shared/cluster/volumes/local-volumes.ts";
import { putMarks, unusableCopies, volumeMoves } from "../local-volumes/move-marks.ts";
import { isSameHost } from "../local-volumes/rejoined-hosts.ts";
import { putSpare } from "../local-volumes/volume-claim-writes.ts";
import { claimsOn } from "../local-volumes/volume-claims.ts";
import type { Snapshot, Store, Transaction } from "../store/store.ts";
import { isPlaced, usersOn } from "./move-users.ts";
import { endMove } from "./move-writes.ts";

/** A move ends this long after its last renewal. Its stopped tasks then start at the source. */
export const MOVE_LEASE_MS = 30_000;
const LOOK_MS = 1_000;

export interface MoveReaperComponents {
  readonly store: Store;
  readonly clock: Clock;
  readonly log: Logger;
}

export class MoveReaper implements Startable {
  readonly #components: MoveReaperComponents;
  readonly #reconciler: Reconciler;
  /** When the present lease of each move ends, by the monotonic clock. */
  #leases: ReadonlyMap<string, number> = new Map();
  /** The moves of an earlier leader. Their connections were cut, and the store may come from a backup. */
  #inherited: readonly string[] = [];
  #timer: Timer | undefined;
  #unsubscribe = () => {};

  constructor(components: MoveReaperComponents) {
    const { store, clock, log } = components;
    this.#components = components;
    this.#reconciler = new Reconciler({
      clock,
      pass: () => store.update((tx) => this.#reap(tx)),
      onError: (error) => log.error("cannot end the move of a volume", { error }),
    });
  }

  start(): void {
    const { store } = this.#components;
    const look = () => {
      if (volumeMoves(store.view()).length + unusableCopies(store.view()).length > 0)
        this.#reconciler.markDirty();
    };
    this.#inherited = volumeMoves(store.view())
      .filter(({ phase }) => phase !== "moved")
      .map(({ id }) => id);
    this.#unsubscribe = store.subscribe(({ changes }) => {
      if (changes.some(({ kind }) => kind === "cluster" || kind === "node")) look();
    });
    look();
  }

  async stop(): Promise<void> {
    this.#unsubscribe();
    await this.#reconciler.stop();
    this.#timer?.cancel();
  }

  #reap(tx: Transaction): void {
    const { clock, log } = this.#components;
    const nowMs = clock.monotonic();
    const moves = volumeMoves(tx);
    const keyOf = ({ id, renewals }: VolumeMove) => `${id} ${renewals}`;
    const endOf = (move: VolumeMove) => this.#leases.get(keyOf(move)) ?? nowMs + MOVE_LEASE_MS;
    this.#leases = new Map(moves.map((move) => [keyOf(move), endOf(move)]));
    for (const move of moves.filter(
      (it) => endOf(it) <= nowMs || this.#inherited.includes(it.id),
    )) {
      log.warn("ending an interrupted move", { volumes: move.volumes.join(), phase: move.phase });
      endMove(tx, move.id);
    }
    endObsoleteMarks(tx);
    this.#timer?.cancel();
    if (moves.length > 0)
      this.#timer = clock.timer("volume move", LOOK_MS, () => this.#reconciler.markDirty());
  }
}

function endObsoleteMarks(tx: Transaction): void {
  const obsolete = unusableCopies(tx).filter((copy) => isObsolete(tx, copy));
  putMarks(
    tx,
    unusableCopies(tx).filter((copy) => !obsolete.includes(copy)),
  );
  // The earlier node of a reinstalled host still lists the copy. Without its mark, it would seem to have writes of its own.
  for (const { volume, place } of obsolete) putSpare(tx, volume, place.nodeID);
}

/** A claim on a stale copy shows that a task has run there. That copy then has the newest writes, and `weft why` warns. */
function isObsolete(snapshot: Snapshot, copy: UnusableCopy): boolean {
  const { volume, state } = copy;
  if (volumeMoves(snapshot).some(({ volumes }) => volumes.includes(volume))) return false;
  return snapshot.list("node").some((node) => {
    if (!isSameHost(snapshot, copy.place, node)) return false;
    if (state === "stale" && claimsOn(node).has(volume)) return true;
    // A receiver that has not ended may still create the volume.
    return (
      hasVolume(node, volume) === false && !usersOn(snapshot, node.id, [volume]).some(isPlaced)
    );
  });
}
