/** The node records the writers of its volumes. */
export const COPY_RECORDS = "copy-records";

/** The node continues a log behind the lines in a subscription's `after`. One of 0.8.0 knows only `since`. */
export const LOG_POSITIONS = "log-positions";

/** The node runs the tasks of `weft run`. One of 0.8.0 does not. */
export const ONE_OFF_TASKS = "one-off-tasks";

/** The node gives a Compose project's mounts their meaning (`volumes/project-mounts.ts`), and reads packs. One of 0.8.0 does not. */
export const PROJECT_MOUNTS = "project-mounts";

/** The features that a node lists in its description. Every node has the first two, but managers of 0.8.0 ask for them. */
export const NODE_FEATURES: readonly string[] = [
  "file-checks",
  COPY_RECORDS,
  LOG_POSITIONS,
  ONE_OFF_TASKS,
  PROJECT_MOUNTS,
];
