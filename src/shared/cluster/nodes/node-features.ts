/** As the leader, the node applies `weft encryption on` to new networks. A manager of 0.5.0 does not. */
export const ENCRYPTION_SETTING = "encryption-setting";

/** The features that a node lists in its description. Every node has the first two, but managers of earlier releases ask for them. */
export const NODE_FEATURES: readonly string[] = [
  "volume-policy",
  "keeper-probes",
  ENCRYPTION_SETTING,
];
