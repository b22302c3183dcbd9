/** The node records the writers of its volumes. One of 0.6.0 does not. */
export const COPY_RECORDS = "copy-records";

/** The node holds a task whose `requiredFiles` are empty. One of 0.7.0 does not. */
export const FILE_CHECKS = "file-checks";

/** The features that a node lists in its description. Every node has the first three, but managers of earlier releases ask for them. */
export const NODE_FEATURES: readonly string[] = [
  "volume-policy",
  "keeper-probes",
  "encryption-setting",
  COPY_RECORDS,
  FILE_CHECKS,
];
