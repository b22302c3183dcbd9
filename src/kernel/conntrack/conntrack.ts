/** The interface to conntrack, and the kinds of entries that it deletes. */
import type { Flow } from "./listed-flows.ts";

/** Deletes and lists conntrack entries. */
export interface Conntrack {
  /** Resolves when the kernel has deleted all matching entries. */
  forget(forget: readonly Forget[]): Promise<void>;
  /**
   * For targets that are gone and have no route: deletes all their entries and wakes clients of TCP connections. A woken
   * client sends a packet, no entry matches, and the answer is a reset. Other clients find out when they send data.
   * Resolves with the number of woken clients.
   */
  release(addresses: readonly string[]): Promise<number>;
  /** UDP flows that were forwarded to these targets, up to `max`. */
  flows(addresses: readonly string[], max: number): Promise<readonly Flow[]>;
  close(): Promise<void>;
}

export type Forget =
  | { readonly kind: "udp-to"; readonly address: string }
  | { readonly kind: "half-open-to"; readonly address: string }
  /** The same for SCTP. */
  | { readonly kind: "half-open-sctp-to"; readonly address: string }
  | { readonly kind: "all-to"; readonly address: string }
  /** Flows to this address without DNAT. */
  | { readonly kind: "unforwarded-to"; readonly address: string }
  /** UDP flows to this port without DNAT, or with it, and refused SCTP clients, which often keep their port. */
  | {
      readonly kind: "unforwarded-udp" | "forwarded-udp" | "unforwarded-sctp";
      readonly port: number;
      readonly family: 4 | 6;
    };

/**
 * All entries to these addresses. A client that connects again from the same port would otherwise reach the old target.
 */
export function allTo(addresses: readonly string[]): readonly Forget[] {
  return addresses.map((address) => ({ kind: "all-to", address }));
}
