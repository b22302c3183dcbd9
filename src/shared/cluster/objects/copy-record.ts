/** A node's record of one copy of a local volume, or of a bind mount's source (docs/internals/decisions/0036). */

/** A node's look at the path of a volume's files. */
export interface Directory {
  /** `absent`: nothing has this path, and the other fields describe its nearest parent's mount. */
  readonly storage: "disk" | "memory" | "shared" | "absent";
  /** The inode and the time of birth, as "INODE-MS" in base 36. */
  readonly identity: string;
  readonly mountPoint: string;
  /** When a name was last added or removed, in milliseconds since 1970. A copy cannot preserve this time. */
  readonly changedAtMs?: number;
  /** Absent on a shared file system, which is never read. */
  readonly hasFiles?: boolean;
}

export interface CopyRecord {
  /** A volume's name, or the path of a bind mount's source. */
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
  /** The identity of the directory with the files, which is a bound volume's `device`. Absent in records of 0.7.0. */
  readonly directory?: string;
  /** That directory's mount point. It differs while its disk is not mounted. */
  readonly mountPoint?: string;
  /** When the node found that directory, at the last writer's start. A directory that its disk hid has not changed since. */
  readonly foundAtMs?: number;
  readonly isShared?: true;
  /** `files`: the node has seen some. `none`: it was empty after its last writer. Absent while neither is known. */
  readonly content?: "files" | "none";
  /** Set if the last writer found files that no task had written: when a user has put them there. */
  readonly providedAtMs?: number;
  /** A user has put other files in this copy's place, and a writer has started on them. */
  readonly isReplaced?: true;
  /** The volume is gone, is another one, or has lost its files. */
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
  /** The turn in which this replica last started on the bound path while that was empty. */
  readonly emptyTurn?: number;
}

export interface StoredRecord extends CopyRecord {
  /** `open`: the copy has vanished under its service. `accepted`: a user has given the missing copy up. */
  readonly loss?: "open" | "accepted";
  /** The writers whose files in this bound path a user has given up. Other replicas keep theirs. */
  readonly forgottenTasks?: readonly string[];
}

/** The generations that a move has brought to a node, until that node has recorded them. */
export type MovedCopy = Pick<CopyRecord, "volume" | "continues">;
