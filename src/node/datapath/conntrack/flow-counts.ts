/**
 * Reads conntrack's packet and byte counters from netlink messages of listed and ended flows. There is one message per
 * connection, so attributes are read in place without copies.
 */

import {
  addressIn,
  answersIn,
  CTA_COUNTERS_BYTES,
  CTA_COUNTERS_ORIG,
  CTA_COUNTERS_PACKETS,
  CTA_COUNTERS_REPLY,
  CTA_PROTO_DST_PORT,
  CTA_PROTO_NUM,
  CTA_PROTOINFO,
  CTA_PROTOINFO_TCP,
  CTA_PROTOINFO_TCP_STATE,
  CTA_STATUS,
  CTA_TIMEOUT,
  CTA_TUPLE_IP,
  CTA_TUPLE_ORIG,
  CTA_TUPLE_PROTO,
  CTA_TUPLE_REPLY,
  IP_SOURCE,
  IPPROTO_SCTP,
  IPPROTO_TCP,
  IPPROTO_UDP,
  IPS_ASSURED,
  IPS_DST_NAT,
  IPS_SEEN_REPLY,
  TCP_CONNTRACK_TIME_WAIT,
} from "../../../kernel/conntrack/ctnetlink.ts";
import { find, type Span, uintOf } from "../../../kernel/netlink/message.ts";
import type { MeshProtocol } from "../../../shared/mesh/mesh.ts";

/**
 * Conntrack keeps a flow for this long after its last packet, and then reports its end. Default of
 * nf_conntrack_tcp_timeout_time_wait and nf_conntrack_udp_timeout_stream.
 */
export const KEPT_MS = 120_000;
/**
 * The same at most for a connection whose reset flow offload has forwarded. Conntrack still lists it as established.
 * `offload/connections.h` has the same value.
 */
export const RESET_MS = 10_000;

/** Packets and bytes are 0 if the host's conntrack does not count them. */
export interface FlowCount {
  /** From `flowKey`. */
  readonly key: string;
  readonly isAnswered: boolean;
  readonly receivedPackets: number;
  readonly receivedBytes: number;
  readonly sentPackets: number;
  readonly sentBytes: number;
  /** For a closed TCP connection. */
  readonly endedMsAgo?: number;
}

/** The original port and the endpoint's address, as "tcp 8080 10.255.0.9". */
export function flowKey(protocol: MeshProtocol, port: number, address: string): string {
  return `${protocol} ${port} ${address}`;
}

const PROTOCOLS: Readonly<Record<number, MeshProtocol>> = {
  [IPPROTO_TCP]: "tcp",
  [IPPROTO_UDP]: "udp",
  [IPPROTO_SCTP]: "sctp",
};

/** The content of some messages. */
export interface FlowCounts {
  readonly counts: readonly FlowCount[];
  /** Whether they end a list. An error does too. */
  readonly isLast: boolean;
}

/** Leaves out flows without DNAT. */
export function flowCountsOf(messages: Buffer): FlowCounts {
  const counts: FlowCount[] = [];
  let isLast = false;
  for (const one of answersIn(messages)) {
    if (one.isLast) {
      isLast = true;
    } else {
      const count = flowCount(messages, one.attributes);
      if (count !== undefined) counts.push(count);
    }
  }
  return { counts, isLast };
}

function flowCount(bytes: Buffer, flow: Span): FlowCount | undefined {
  const status = uintOf(bytes, find(bytes, flow, CTA_STATUS));
  if ((status & IPS_DST_NAT) === 0) return undefined;
  const asked = find(bytes, find(bytes, flow, CTA_TUPLE_ORIG), CTA_TUPLE_PROTO);
  const protocol = PROTOCOLS[uintOf(bytes, find(bytes, asked, CTA_PROTO_NUM))];
  const port = uintOf(bytes, find(bytes, asked, CTA_PROTO_DST_PORT));
  const answering = find(bytes, find(bytes, flow, CTA_TUPLE_REPLY), CTA_TUPLE_IP);
  const address = addressIn(bytes, answering, IP_SOURCE);
  if (protocol === undefined || address === undefined) return undefined;
  const received = find(bytes, flow, CTA_COUNTERS_ORIG);
  const sent = find(bytes, flow, CTA_COUNTERS_REPLY);
  const tcp = find(bytes, find(bytes, flow, CTA_PROTOINFO), CTA_PROTOINFO_TCP);
  const state = uintOf(bytes, find(bytes, tcp, CTA_PROTOINFO_TCP_STATE));
  const leftS = uintOf(bytes, find(bytes, flow, CTA_TIMEOUT));
  const endedMsAgo = closedMsAgo({ state, status, leftS });
  return {
    ...(endedMsAgo === undefined ? {} : { endedMsAgo }),
    key: flowKey(protocol, port, address),
    isAnswered: (status & IPS_SEEN_REPLY) !== 0,
    receivedPackets: uintOf(bytes, find(bytes, received, CTA_COUNTERS_PACKETS)),
    receivedBytes: uintOf(bytes, find(bytes, received, CTA_COUNTERS_BYTES)),
    sentPackets: uintOf(bytes, find(bytes, sent, CTA_COUNTERS_PACKETS)),
    sentBytes: uintOf(bytes, find(bytes, sent, CTA_COUNTERS_BYTES)),
  };
}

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
