/** The answer of `/weft/volumes`. */

/** One node's copy of a local volume. */
export interface VolumeCopyAnswer {
  readonly Name: string;
  readonly NodeID: string;
  readonly Hostname: string;
  /** The node's state as in `docker node ls`, or "removed". */
  readonly NodeState: string;
  /** Tasks that mount the copy, as "db.1". */
  readonly Users: readonly string[];
  /** Replicas that have their data in the copy, and do not run on it at present. */
  readonly KeptFor: readonly string[];
  /** Replicas that had to leave the copy, and use another one. */
  readonly LeftBy: readonly string[];
  /** Why no task may use the copy. No task starts on the target of an incomplete move, or on the source of a complete one. */
  readonly Unusable?: "partial" | "stale";
  /** A replica has its data in the copy, and the volume is gone or has lost its files. */
  readonly IsMissing?: true;
  /** Whether the copy has files. Absent if the node cannot look into the copy. */
  readonly HasFiles?: boolean;
  /** The volume binds a directory of a shared file system. */
  readonly IsShared?: true;
  /** The time of the copy's first use, if a replica has written several copies. Its present one has no `LastUse`. */
  readonly FirstUse?: string;
  readonly LastUse?: string;
}

export interface VolumesAnswer {
  /** The copies, sorted by name and node. */
  readonly Volumes: readonly VolumeCopyAnswer[];
  /** Nodes that report no list. Only the volumes of their tasks are known. */
  readonly Unlisted: readonly string[];
  /** By the service's name, the paths at which its tasks have found an image's `VOLUME` without a mount. */
  readonly Anonymous?: Readonly<Record<string, readonly string[]>>;
}

/** The answer to `forget` and `return`. */
export interface VolumeChoiceAnswer {
  /** The command's confirmation, in whole sentences. */
  readonly Message: string;
}

export interface VolumePolicyAnswer {
  readonly Policy: "stay" | "leave";
  readonly IsChosen: boolean;
}
