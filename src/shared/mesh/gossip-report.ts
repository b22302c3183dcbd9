/** The state of one node's gossip and tunnel, as `weft gossip` shows it. */

export interface GossipReport {
  /** Why the node does not take part. Empty if it does. */
  readonly problem: string;
  /** Fingerprints. The first key encrypts, all decrypt. */
  readonly keys: readonly string[];
  readonly counters: GossipCounters;
  readonly members: readonly GossipMemberReport[];
  /** Ignored announcements that contradict the managers' mesh. */
  readonly disputed: number;
  /** Problems between this node and other hosts, unknown ones and the tunnel's included. */
  readonly peerProblems: readonly ObservedProblem[];
}

export interface GossipMemberReport {
  readonly nodeID: string;
  readonly hostname: string;
  readonly address: string;
  readonly state: "alive" | "suspect" | "dead" | "left";
  /** Announcements of the member that have not arrived here. Absent for this node, and before the first answer. */
  readonly lag?: number;
  /** Whether both nodes know the same announcements. */
  readonly agrees?: boolean;
  readonly answeredMsAgo?: number;
}

/** Found by the gossip or by the tunnel's watch. */
export type ObservedProblem =
  GossipProblem | { readonly kind: TunnelProblem; readonly host: string };

export interface GossipProblem {
  readonly kind: GossipProblemKind;
  /** The other member's address without port. For `name`, the address of the second node. */
  readonly host: string;
  /** For `name`: the name in conflict. */
  readonly node?: string;
  /** For `key`: how many packets in a row no key decrypted. */
  readonly packets?: number;
}

/**
 * udp: only TCP passes. tcp: only UDP passes. key: no key decrypts the packets. name: two nodes have one name.
 */
export const GOSSIP_PROBLEMS = ["udp", "tcp", "key", "name"] as const;
export type GossipProblemKind = (typeof GOSSIP_PROBLEMS)[number];

/** A link that loses packets can seem to have these problems. */
export const CLOSED_PORTS: ReadonlySet<string> = new Set<GossipProblemKind>(["udp", "tcp"]);

/**
 * `tunnel`: no packet passes. `oneway`: only the peer's own packets pass. `mtu`: only small packets pass. `checksum`:
 * only packets without a checksum pass. `loss`: packets are lost at random.
 */
export const TUNNEL_PROBLEMS = ["tunnel", "oneway", "mtu", "checksum", "loss"] as const;
export type TunnelProblem = (typeof TUNNEL_PROBLEMS)[number];

/** Counts of packets, exchanges and errors, for diagnosis. They only increase. */
export interface GossipCounters {
  packetsIn: number;
  packetsOut: number;
  bytesOut: number;
  /** Truncated, corrupt, or not gossip at all. */
  undecodable: number;
  /** Encrypted with an unknown key, or not encrypted. */
  unsealed: number;
  exchanges: number;
  exchangesFailed: number;
}
