/**
 * Finds out when a peer's last ping arrived through the tunnel. Every node pings all others now and then, and conntrack
 * has an entry for each ping. So a node that gets no answers from a peer can see whether the peer's packets still
 * arrive.
 */

import { listFlows } from "../../../kernel/conntrack/conntrack-socket.ts";
import type { TrackedFlow } from "../../../kernel/conntrack/tracked-flows.ts";
import { readSysctl } from "../../../kernel/system/sysctl.ts";

const ICMP_TIMEOUT = "net/netfilter/nf_conntrack_icmp_timeout";

/**
 * The least time since the last ping of a peer, in milliseconds. Undefined if conntrack has no entry. `address` is the
 * peer's in the overlay.
 */
export type LastInboundPing = (address: string) => Promise<number | undefined>;

/** Computed from the remaining lifetime of conntrack's entries. */
export const inboundPingByConntrack: LastInboundPing = async (address) =>
  lastInboundPingMs(address, await listFlows(["icmp"]), Number(readSysctl(ICMP_TIMEOUT)));

/** Pure. */
export function lastInboundPingMs(
  address: string,
  flows: readonly TrackedFlow[],
  timeoutS: number,
): number | undefined {
  const pings = flows.filter(({ isPing, client }) => isPing && client.address === address);
  const left = pings.map(({ leftS }) => leftS);
  if (left.length === 0 || !Number.isFinite(timeoutS)) return undefined;
  return Math.max(0, timeoutS - Math.max(...left)) * 1_000;
}
