/** The answers for `weft rm`. */

/** The answer of `/weft/stacks/NAME/remove`. */
export interface RemovalAnswer {
  /** The removed objects, as "service shop_web". */
  readonly Removed: readonly string[];
  /** One sentence for each object that something outside the stack uses. */
  readonly Kept: readonly string[];
}

/** The answer of `/weft/stacks/NAME/volumes`. */
export interface StackVolumesAnswer {
  /** The stack's volumes, sorted by name and node. */
  readonly Volumes: readonly StackVolume[];
  /** The nodes whose volumes are unknown. */
  readonly Silent: readonly { readonly Hostname: string; readonly Reason: string }[];
}

export interface StackVolume {
  readonly Name: string;
  readonly NodeID: string;
  readonly Hostname: string;
  /** The reason why it is not the stack's alone, and is never deleted with it. */
  readonly Stays?: string;
  /** It mounts a directory, a share or a disk, whose files outlive the volume. */
  readonly HasDevice?: true;
}

/** The answer of `/weft/stacks/NAME/tasks`: the tasks that have not ended. */
export type StackTasksAnswer = readonly {
  readonly Name: string;
  readonly Hostname: string;
  /** Whether its node can report the task's end. */
  readonly IsReported: boolean;
}[];
