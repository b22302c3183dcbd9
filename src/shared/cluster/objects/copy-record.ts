/** A node's record of one copy of a local volume, or of a bind mount's source (docs/internals/decisions/0036). */

/** A node's look at the path of a volume's files. */
export interface Directory {
  /**
   * `absent`: nothing has this path, and the other fields describe its nearest parent's mount. `file`: it is no directory.
   * `late`: the look has not finished, so it proves nothing.
   */
  readonly storage: "disk" | "memory" | "shared" | "absent" | "file" | "late";
  /** The inode and the time of birth, as "INODE-MS" in base 36. */
  readonly identity: string;
  readonly mountPoint: string;
  /** When a name was last added or removed, in milliseconds since 1970. A copy cannot preserve this time. */
  readonly changedAtMs?: number;
  /** Absent on a shared file system, which is never read. */
  readonly hasFiles?: boolean;
}

/**
 * What a node knows of a copy's files. `files`: it has seen some. `none`: the copy was empty after its last writer.
 * `unseen`: neither is known yet. `shared`: they lie on a shared file system, which it never reads.
 */
export type Content = "unseen" | "files" | "none" | "shared";

/**
 * A copy is _missing_ if it is gone, is another one, or has lost its files. `away`: it may return with its disk. `deleted`:
 * its disk is there. `replaced`: a user has put other files in its place, and a writer has started on them.
 */
export type RecordState =
  | { readonly kind: Content }
  | { readonly kind: "away" | "deleted" | "replaced"; readonly was: Content };

export interface CopyRecord {
  /** A volume's name, or the path of a bind mount's source. */
  readonly volume: string;
  readonly state: RecordState;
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
  /** The identity of the directory with the files, which is a bound volume's `device`. Absent until the node has looked into it. */
  readonly directory?: string;
  /** That directory's mount point. It differs while its disk is not mounted. */
  readonly mountPoint?: string;
  /** When the node found that directory, at the last writer's start. A directory that its disk hid has not changed since. */
  readonly foundAtMs?: number;
  /** Set if the last writer found files that no task had written: when a user has put them there. */
  readonly providedAtMs?: number;
}

export interface CopyWriter {
  readonly service: string;
  /** 0 for a job, and absent for a global service. */
  readonly slot?: number;
  readonly serviceID: string;
  readonly taskID: string;
  /** The task's `volumeTurn`. It never falls within one record. */
  readonly turn: number;
  /** The turn in which this replica last started on the copy while that was empty. */
  readonly emptyTurn?: number;
  /** The mount's path in the task. */
  readonly target?: string;
}

export interface StoredRecord extends CopyRecord {
  /** `open`: the copy has vanished under its service. `accepted`: a user has given the missing copy up. */
  readonly loss?: "open" | "accepted";
}

/** A record in a node's file, in its reports and in the store. Only `record-format.ts` reads the state's fields. */
export interface EncodedRecord extends Omit<CopyRecord, "state"> {
  readonly isShared?: true;
  readonly content?: "files" | "none";
  readonly isMissing?: true;
  readonly isDeleted?: true;
  readonly isReplaced?: true;
}

export interface EncodedStoredRecord extends EncodedRecord, Pick<StoredRecord, "loss"> {
  /** In a store of 0.8.0: the writers whose files in this bound path a user has given up. */
  readonly forgottenTasks?: readonly string[];
}

/** The generations that a move has brought to a node, until that node has recorded them. */
export type MovedCopy = Pick<CopyRecord, "volume" | "continues">;
