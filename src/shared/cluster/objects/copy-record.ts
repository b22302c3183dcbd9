/** A node's record of one copy of a local volume (docs/internals/decisions/0036). */

export interface CopyRecord {
  readonly volume: string;
  /** Differs for a volume that was created again, or that lies on another disk. */
  readonly identity: string;
  /** The identity of the Engine's directory for all volumes, at the last writer's start. */
  readonly disk: string;
  /** Random, and new with each writer's start. */
  readonly generation: string;
  /** The generations of other copies whose data a move has brought here. */
  readonly continues: readonly string[];
  /** The last task of each replica that has written the copy. The latest comes last. */
  readonly writers: readonly CopyWriter[];
  /** A move has read this generation, so any other copy may continue it. */
  readonly isSent?: true;
  readonly isMissing?: true;
  /** The copy was missing while its disk was there. Any other missing copy may return with its disk. */
  readonly isDeleted?: true;
}

export interface CopyWriter {
  readonly service: string;
  /** 0 for a job, and absent for a global service. */
  readonly slot?: number;
  readonly serviceID: string;
  readonly taskID: string;
  /** The task's `volumeTurn`. It never falls within one record. */
  readonly turn: number;
}

export interface StoredRecord extends CopyRecord {
  /** `open`: the copy has vanished under its service. `accepted`: a user has given the missing copy up. */
  readonly loss?: "open" | "accepted";
}

/** The generations that a move has brought to a node, until that node has recorded them. */
export type MovedCopy = Pick<CopyRecord, "volume" | "continues">;
