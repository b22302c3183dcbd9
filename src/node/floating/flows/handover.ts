/** The interface by which connections follow a floating address to its next holder. */
import type { Mesh } from "../../../shared/mesh/mesh.ts";

export interface Takeover {
  /** The floating address in canonical form, without prefix length. */
  readonly address: string;
  /** The index of the last holder. Undefined if the address has had none. */
  readonly from: number | undefined;
  /** Whether the last holder's daemon is running. It then lists its connections itself, and none of them stalls. */
  readonly isPlanned: boolean;
  /** Whether no node has the address, so that its clients wait. */
  readonly isVacant: boolean;
  /** Resolves with whether another holder answers on the LAN. Absent unless this node was cut off when it took the address. */
  readonly hasRival?: (() => Promise<boolean>) | undefined;
  /** Throws if another node has claimed the address since this takeover began. The flows have then left the last holder. */
  readonly assertUnclaimed: () => void;
}

/**
 * Moves connections between the holders of an address. All waits are bounded. A failure costs connections and is logged,
 * but it never keeps an address vacant.
 */
export interface FlowHandover {
  /** Removes what the handovers of earlier daemons have left. */
  start(): Promise<void>;
  /**
   * Takes an address over. It runs on the new holder, and calls `hold` once. `hold` adds the address, announces it, and
   * sends the claim. Rejects if `hold` or `assertUnclaimed` throws, or if a living holder does not list its connections.
   * Resolves when the connections have moved, which may be seconds after `hold`.
   */
  takeOver(move: Takeover, hold: () => Promise<void>): Promise<void>;
  /**
   * Gives an address up. It runs on the old holder, and calls `drop` once. `drop` removes the address. In a planned
   * handover, the node calls this after the new holder's claim, and keeps its gossip running until it resolves. `holder`:
   * the index of the node that has the address now, if it is known.
   */
  release(address: string, drop: () => Promise<void>, holder?: number): Promise<void>;
  /** Delays the resets of unknown connections, which may be another holder's. A node repeats it while it is cut off. Never rejects. */
  delayResets(address: string): Promise<void>;
  /** Waits for the handovers to this node, and removes this daemon's rules. */
  stop(): Promise<void>;
  /** Removes the rules of all daemons, when the node leaves the cluster. */
  reset(): Promise<void>;
}

/** The cluster as a handover needs it. */
export interface FlowPeers {
  readonly nodeID: string;
  readonly mesh: () => Mesh | undefined;
  /**
   * Sends a request to another node. Rejects if the node is dead, does not know such requests, or has not answered in some
   * seconds.
   */
  readonly request: (nodeID: string, payload: Buffer) => Promise<Buffer>;
  /** Sets the function that answers the requests of other nodes. */
  readonly serve: (answer: (payload: Buffer) => Promise<Buffer>) => void;
}
