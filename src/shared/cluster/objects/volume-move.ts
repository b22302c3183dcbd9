/** The records of `weft volume move`. They are fields of the cluster. */
import type { VolumePlace } from "./node.ts";

/** In their order. The volumes are frozen while their tasks are stopping or stopped. */
export const MOVE_PHASES = ["preparing", "copying", "stopping", "stopped", "moved"] as const;
export type MovePhase = (typeof MOVE_PHASES)[number];

/** Volumes that move together, because tasks mount several of them. */
export interface MoveRoute {
  readonly volumes: readonly string[];
  readonly from: VolumePlace;
  readonly to: VolumePlace;
}

/** The IDs of a move's temporary objects. */
export interface MoveParts {
  readonly sender: string;
  readonly receiver: string;
  /** Services that prepare a container on the target and never start it. They fetch the images before the pause. */
  readonly fetchers: readonly string[];
  readonly secrets: readonly string[];
  readonly network: string;
}

export interface VolumeMove extends MoveRoute {
  readonly id: string;
  readonly phase: MovePhase;
  /** The leader ends a move whose command has stopped raising this number. */
  readonly renewals: number;
  readonly parts: MoveParts;
}

/** A node's copy of a volume on which no task may start. */
export interface UnusableCopy {
  readonly volume: string;
  readonly place: VolumePlace;
  /** A move's target is partial until the move is complete. Its source is stale afterwards. */
  readonly state: "partial" | "stale";
  readonly moveID: string;
  /** The replicas that had their data in a stale copy, as "db.1". */
  readonly claimants?: readonly string[];
}
