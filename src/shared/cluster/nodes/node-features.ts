/** The node records the writers of its volumes. */
export const COPY_RECORDS = "copy-records";

/** The node copies and replaces the files of its volumes for `weft snapshot`. As a leader, it keeps a restore's hold. */
export const SNAPSHOTS = "snapshots";

/** The node's proxy shows the page of `weft maintenance`. One of 0.9.0 passes the requests on. */
export const MAINTENANCE_PAGES = "maintenance-pages";

/** The node lists a stack's volumes, and deletes a volume for its leader. One of 0.9.0 does not answer. */
export const VOLUME_REMOVAL = "volume-removal";

/** The features that a node lists in its description. Every node has the last three, but managers of 0.9.0 ask for them. */
export const NODE_FEATURES: readonly string[] = [
  COPY_RECORDS,
  SNAPSHOTS,
  MAINTENANCE_PAGES,
  VOLUME_REMOVAL,
  "log-positions",
  "one-off-tasks",
  "project-mounts",
];
