/** Limits of the nodes' gossip on which managers rely. */

/** UDP and TCP. */
export const GOSSIP_PORT = 7_946;

/** The keys of a node. Further ones are dropped, so a node has to ask a manager after two missed rotations. */
export const GOSSIP_KEYS_MAX = 3;
