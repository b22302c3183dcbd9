/** Limits of the nodes' gossip on which managers rely. */

/** Gossip declares a suspected node dead after this time at the earliest. */
export const SUSPICION_MS_MIN = 1_500;
