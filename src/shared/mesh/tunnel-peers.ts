/** The other nodes of encrypted tunnels: as managers assign them, and as a node reports them. */

/** Another node, as the managers know it. */
export interface KeyedNode {
  readonly nodeID: string;
  /** The address for tunnel packets. */
  readonly address: string;
  /** Public keys by generation. None if the node cannot encrypt. */
  readonly keys: ReadonlyMap<number, string>;
  /** The oldest generation with which the node still sends. */
  readonly sendsWith: number;
  /** Also if another node that is up has the address. */
  readonly isDown: boolean;
}

/** The encrypted tunnel to another node. */
export interface EncryptedPeer {
  readonly nodeID: string;
  readonly address: string;
  readonly isDown: boolean;
  /** The generation of keys with which this node sends. Undefined without a key of the other node: packets are dropped. */
  readonly generation?: number;
  /** In seconds since 1970. 0 if the other node has never answered with these keys. */
  readonly handshakeAt: number;
  readonly receivedBytes: number;
  readonly sentBytes: number;
}

/** This node's encryption, for `weft encryption`. */
export interface EncryptionReport {
  /** The generation of keys that the managers want. 0 without encrypted networks. */
  readonly generation: number;
  /** Why this node cannot encrypt, after its name. Empty if it can. */
  readonly problem: string;
  readonly peers: readonly EncryptedPeer[];
}
