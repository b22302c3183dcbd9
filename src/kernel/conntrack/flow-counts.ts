/**
 * Reads conntrack's packet and byte counters from netlink messages of listed and ended flows. There is one message per
 * connection, so attributes are read in place without copies.
 */

import { defined } from "../../base/data/defined.ts";
import { find, type Span, uintOf } from "../netlink/message.ts";
import type { TransportProtocol } from "../system/sockets.ts";
import { TRANSPORT_PROTOCOLS } from "../system/sockets.ts";
import { closedMsAgo } from "./closed-connections.ts";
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
  IPS_DST_NAT,
  IPS_SEEN_REPLY,
} from "./ctnetlink.ts";
import { isRetired } from "./udp-review.ts";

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
export function flowKey(protocol: TransportProtocol, port: number, address: string): string {
  return `${protocol} ${port} ${address}`;
}

/** The content of some messages. */
export interface FlowCounts {
  readonly counts: readonly FlowCount[];
  /** Whether the list ends with them, as its last part or as an error. */
  readonly isLast: boolean;
}

/** Leaves out flows without DNAT, and retired entries, whose flow has been counted. */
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
  if ((status & IPS_DST_NAT) === 0 || isRetired(bytes, flow)) return undefined;
  const asked = find(bytes, find(bytes, flow, CTA_TUPLE_ORIG), CTA_TUPLE_PROTO);
  const protocol = TRANSPORT_PROTOCOLS[uintOf(bytes, find(bytes, asked, CTA_PROTO_NUM))];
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
    ...defined({ endedMsAgo }),
    key: flowKey(protocol, port, address),
    isAnswered: (status & IPS_SEEN_REPLY) !== 0,
    receivedPackets: uintOf(bytes, find(bytes, received, CTA_COUNTERS_PACKETS)),
    receivedBytes: uintOf(bytes, find(bytes, received, CTA_COUNTERS_BYTES)),
    sentPackets: uintOf(bytes, find(bytes, sent, CTA_COUNTERS_PACKETS)),
    sentBytes: uintOf(bytes, find(bytes, sent, CTA_COUNTERS_BYTES)),
  };
}
