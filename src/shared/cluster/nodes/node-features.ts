/** The node's keeper answers probes. That of 0.4.0 does not. */
export const KEEPER_PROBES = "keeper-probes";

/** The features that a node lists in its description. Every node has the first three, but managers of 0.4.0 ask for them. */
export const NODE_FEATURES: readonly string[] = [
  "symptoms",
  "shared-ports",
  "volume-moves",
  "volume-policy",
  KEEPER_PROBES,
];
