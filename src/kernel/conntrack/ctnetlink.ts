/**
 * Constants and messages of ctnetlink, the kernel's interface to conntrack. From linux/netfilter/nfnetlink_conntrack.h
 * and nf_conntrack_common.h. Pure.
 */

import { addressOfBytes } from "../../base/net/ip-address.ts";
import { find, messagesIn, request, type Span } from "../netlink/message.ts";
import type { TransportProtocol } from "../system/sockets.ts";
import { IPPROTO_SCTP, IPPROTO_TCP, IPPROTO_UDP } from "../system/sockets.ts";

const NFNL_SUBSYS_CTNETLINK = 1;
export const IPCTNL_MSG_CT_GET = 1;
export const IPCTNL_MSG_CT_DELETE = 2;
export const IPCTNL_MSG_CT_GET_STATS = 5;

export const PROTOCOL_NUMBERS: Readonly<Record<TransportProtocol, number>> = {
  tcp: IPPROTO_TCP,
  udp: IPPROTO_UDP,
  sctp: IPPROTO_SCTP,
};

export const CTA_TUPLE_ORIG = 1;
export const CTA_TUPLE_REPLY = 2;
export const CTA_STATUS = 3;
export const CTA_PROTOINFO = 4;
export const CTA_TIMEOUT = 7;
export const CTA_COUNTERS_ORIG = 9;
export const CTA_COUNTERS_REPLY = 10;
export const CTA_ID = 12;
export const CTA_FILTER = 25;
export const CTA_STATUS_MASK = 26;
export const CTA_TUPLE_IP = 1;
export const CTA_TUPLE_PROTO = 2;
export const CTA_TUPLE_ZONE = 3;
export const CTA_IP_V4_SRC = 1;
export const CTA_IP_V4_DST = 2;
export const CTA_IP_V6_SRC = 3;
export const CTA_IP_V6_DST = 4;
export const CTA_PROTO_NUM = 1;
export const CTA_PROTO_SRC_PORT = 2;
export const CTA_PROTO_DST_PORT = 3;
export const CTA_PROTO_ICMP_TYPE = 5;
export const CTA_COUNTERS_PACKETS = 1;
export const CTA_COUNTERS_BYTES = 2;
export const CTA_PROTOINFO_TCP = 1;
export const CTA_PROTOINFO_TCP_STATE = 1;
export const CTA_PROTOINFO_TCP_FLAGS_REPLY = 5;
export const CTA_PROTOINFO_SCTP = 3;
export const CTA_PROTOINFO_SCTP_STATE = 1;
export const CTA_PROTOINFO_SCTP_VTAG_REPLY = 3;
/** The state of a closed TCP connection. */
export const TCP_CONNTRACK_TIME_WAIT = 7;
export const CTA_STATS_GLOBAL_ENTRIES = 1;
export const CTA_FILTER_ORIG_FLAGS = 1;
export const CTA_FILTER_REPLY_FLAGS = 2;

/** Attribute types of a source address, for `addressIn`. */
export const IP_SOURCE = [CTA_IP_V4_SRC, CTA_IP_V6_SRC] as const;
export const IP_DESTINATION = [CTA_IP_V4_DST, CTA_IP_V6_DST] as const;

export const IPS_SEEN_REPLY = 1 << 1;
/** For SCTP: the association exists. */
export const IPS_ASSURED = 1 << 2;
export const IPS_SRC_NAT = 1 << 4;
export const IPS_DST_NAT = 1 << 5;

/** struct nfgenmsg. */
const FAMILY_BYTES = 4;

/** A ctnetlink request for this address family. */
export function message(
  type: number,
  flags: number,
  sequence: number,
  attributes: readonly Buffer[],
  family: number,
): Buffer {
  const body = [Buffer.from([family, 0, 0, 0]), ...attributes];
  return request((NFNL_SUBSYS_CTNETLINK << 8) | type, flags, sequence, body);
}

/** One message out of a received buffer. */
export interface Answer {
  readonly sequence: number;
  /** Whether it ends a list, as the last part or as an error. */
  readonly isLast: boolean;
  readonly attributes: Span;
}

/** The complete messages in the buffer. */
export function* answersIn(bytes: Buffer): Generator<Answer> {
  for (const { sequence, isLast, body } of messagesIn(bytes)) {
    yield { sequence, isLast, attributes: { at: body.at + FAMILY_BYTES, end: body.end } };
  }
}

/** The address of either family in a span. `types` are the attributes that may contain it. */
export function addressIn(
  bytes: Buffer,
  within: Span | undefined,
  [v4, v6]: readonly [v4: number, v6: number],
): string | undefined {
  const found = find(bytes, within, v4) ?? find(bytes, within, v6);
  return found && addressOfBytes(bytes.subarray(found.at, found.end));
}
