/** The node records the writers of its volumes. One of 0.6.0 does not. */
export const COPY_RECORDS = "copy-records";

/** The node continues a log behind the lines in a subscription's `after`. One of 0.8.0 knows only `since`. */
export const LOG_POSITIONS = "log-positions";

/** The node holds a task whose `requiredFiles` are empty. One of 0.7.0 does not. */
export const FILE_CHECKS = "file-checks";

/** The node runs the tasks of `weft run`. One of 0.8.0 does not. */
export const ONE_OFF_TASKS = "one-off-tasks";

/** The node gives a Compose project's mounts their meaning (`volumes/project-mounts.ts`), and reads packs. One of 0.8.0 does not. */
export const PROJECT_MOUNTS = "project-mounts";

/** The features that a node lists in its description. Every node has the first three, but managers of earlier releases ask for them. */
export const NODE_FEATURES: readonly string[] = [
  "volume-policy",
  "keeper-probes",
  "encryption-setting",
  COPY_RECORDS,
  LOG_POSITIONS,
  FILE_CHECKS,
  ONE_OFF_TASKS,
  PROJECT_MOUNTS,
];
