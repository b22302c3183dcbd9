/** The floating addresses as one node knows them from the gossip. */

export interface FloatingAddressReport {
  readonly address: string;
  /** The ID of the node with the best claim. Its daemon may be away. */
  readonly holder?: string;
  /** IDs of the nodes that can hold the address, the next holder first. */
  readonly candidates: readonly string[];
  /** The candidates that do not serve all ports of the services. */
  readonly obstacles: readonly ObstacleReport[];
  readonly serviceNames: readonly string[];
}

export interface ObstacleReport {
  readonly nodeID: string;
  /** The number of unserved ports. */
  readonly ports: number;
  readonly reason: string;
}

/** A node's part in the floating addresses, for its API. */
export interface FloatingAccess {
  list(): readonly FloatingAddressReport[];
  /** Waits a few seconds at most until the gossip finds the address' holder and the given node alive. */
  waitForDaemons(address: string, nodeID: string): Promise<void>;
  /** Asks a candidate to take the address over. Resolves with false if it has not done so in time. */
  move(address: string, nodeID: string): Promise<boolean>;
}
