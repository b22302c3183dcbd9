/** The node records the writers of its volumes. */
export const COPY_RECORDS = "copy-records";

/** The node copies and replaces the files of its volumes for `weft snapshot`. As a leader, it keeps a restore's hold. */
export const SNAPSHOTS = "snapshots";

/** The features that a node lists in its description. Every node has the last three, but managers of 0.9.0 ask for them. */
export const NODE_FEATURES: readonly string[] = [
  COPY_RECORDS,
  SNAPSHOTS,
  "log-positions",
  "one-off-tasks",
  "project-mounts",
];
