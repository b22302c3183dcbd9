/** The features that a node lists in its description. Every node has them, but managers of earlier releases ask for them. */
export const NODE_FEATURES: readonly string[] = [
  "volume-policy",
  "keeper-probes",
  "encryption-setting",
];
