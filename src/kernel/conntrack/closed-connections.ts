/** Recognizes closed TCP connections that conntrack still lists. Pure. */
import { IPS_ASSURED, TCP_CONNTRACK_TIME_WAIT } from "./ctnetlink.ts";

/**
 * Conntrack keeps a flow for this long after its last packet, and then reports its end. Default of
 * nf_conntrack_tcp_timeout_time_wait and nf_conntrack_udp_timeout_stream.
 */
export const KEPT_MS = 120_000;
/**
 * The same at most for a connection whose reset an eBPF program has forwarded. Conntrack still lists it as established.
 * The program shortens its timeout to this value.
 */
export const RESET_MS = 10_000;

/** Of enum tcp_conntrack. */
const ESTABLISHED = 3;

/** A TCP connection in conntrack: state, bits of enum ip_conntrack_status, and the rest of its timeout. */
export interface TrackedConnection {
  readonly state: number;
  readonly status: number;
  readonly leftS: number;
}

/**
 * How long ago a connection was closed or reset. Undefined if it is open. A flow whose end is reported has no timeout
 * left.
 */
export function closedMsAgo({ state, status, leftS }: TrackedConnection): number | undefined {
  const leftMs = leftS * 1_000;
  if (state === TCP_CONNTRACK_TIME_WAIT) return Math.max(0, KEPT_MS - leftMs);
  const isListedOpen = state === ESTABLISHED && (status & IPS_ASSURED) !== 0;
  return isListedOpen && leftMs <= RESET_MS ? RESET_MS - leftMs : undefined;
}
