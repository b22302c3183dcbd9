/** Decodes flows from ctnetlink's answers to a list. Pure. */

import { defined } from "../../base/data/defined.ts";
import { isOfIPv6 } from "../../base/net/ip-address.ts";
import { find, type Span, uintOf } from "../netlink/message.ts";
import type { Endpoint } from "../packets/raw-packet.ts";
import type { TransportProtocol } from "../system/sockets.ts";
import { AF_INET, AF_INET6 } from "../system/sockets.ts";
import { closedMsAgo } from "./closed-connections.ts";
import {
  addressIn,
  answersIn,
  CTA_ID,
  CTA_PROTO_DST_PORT,
  CTA_PROTO_NUM,
  CTA_PROTO_SRC_PORT,
  CTA_PROTOINFO,
  CTA_PROTOINFO_SCTP,
  CTA_PROTOINFO_SCTP_STATE,
  CTA_PROTOINFO_SCTP_VTAG_REPLY,
  CTA_PROTOINFO_TCP,
  CTA_PROTOINFO_TCP_FLAGS_REPLY,
  CTA_PROTOINFO_TCP_STATE,
  CTA_STATS_GLOBAL_ENTRIES,
  CTA_STATUS,
  CTA_TIMEOUT,
  CTA_TUPLE_IP,
  CTA_TUPLE_ORIG,
  CTA_TUPLE_PROTO,
  CTA_TUPLE_REPLY,
  IP_DESTINATION,
  IP_SOURCE,
  IPS_DST_NAT,
  PROTOCOL_NUMBERS,
} from "./ctnetlink.ts";

/** The addresses of a flow as the client and as the target see it. */
export interface Flow {
  readonly client: Endpoint;
  readonly server: Endpoint;
  /** The source of replies, which is the target of DNAT. */
  readonly target: Endpoint;
  /** Destination of the target's answers: the client, or the address that masks it. */
  readonly replyTo: Endpoint;
  /** The client's verification tag. Only for SCTP. */
  readonly tag?: number;
}

/** The part of a list in one answer. */
export interface ListPart<T> {
  readonly flows: readonly T[];
  readonly isLast: boolean;
}

/** Decodes a flow's attributes to one object, or to none. */
export type DecodeFlow<T> = (bytes: Buffer, flow: Span) => readonly T[];

/** If the kernel refuses a list, it counts as empty. */
export function listPartOf<T>(
  answer: Buffer,
  sequence: number,
  decode: DecodeFlow<T>,
): ListPart<T> {
  const flows: T[] = [];
  let isLast = false;
  for (const one of answersIn(answer)) {
    if (one.sequence !== sequence) continue;
    if (one.isLast) isLast = true;
    else flows.push(...decode(answer, one.attributes));
  }
  return { flows, isLast };
}

/** A flow of any protocol, with everything that its deletion needs. */
export interface ListedFlow {
  /** AF_INET or AF_INET6. */
  readonly family: number;
  readonly answersFrom: string;
  readonly protocol: number;
  /** 0 for protocols without ports. */
  readonly askedPort: number;
  /** Bits of enum ip_conntrack_status. */
  readonly status: number;
  /** The kernel's ID of the flow. After the flow's end, a flow with the same request may get it too. */
  readonly id: Buffer;
  /** The reply's tuple in the kernel's format. It identifies client and target. */
  readonly reply: Buffer;
}

export function listedFlow(bytes: Buffer, flow: Span): ListedFlow[] {
  const id = find(bytes, flow, CTA_ID);
  const reply = find(bytes, flow, CTA_TUPLE_REPLY);
  const answersFrom = addressIn(bytes, find(bytes, reply, CTA_TUPLE_IP), IP_SOURCE);
  if (reply === undefined || id === undefined || answersFrom === undefined) return [];
  const request = find(bytes, find(bytes, flow, CTA_TUPLE_ORIG), CTA_TUPLE_PROTO);
  return [
    {
      family: isOfIPv6(answersFrom) ? AF_INET6 : AF_INET,
      answersFrom,
      protocol: uintOf(bytes, find(bytes, request, CTA_PROTO_NUM)),
      askedPort: uintOf(bytes, find(bytes, request, CTA_PROTO_DST_PORT)),
      status: uintOf(bytes, find(bytes, flow, CTA_STATUS)),
      id: bytes.subarray(id.at, id.end),
      reply: bytes.subarray(reply.at, reply.end),
    },
  ];
}

/** The address to which a flow of any protocol was sent, and the one at which it arrives. */
export interface Destination {
  readonly protocol: number;
  readonly server: string;
  readonly target: string;
}

export function destinationOf(bytes: Buffer, flow: Span): Destination[] {
  const request = find(bytes, find(bytes, flow, CTA_TUPLE_ORIG), CTA_TUPLE_IP);
  const server = addressIn(bytes, request, IP_DESTINATION);
  if (server === undefined) return [];
  return listedFlow(bytes, flow).map(({ protocol, answersFrom: target }) => ({
    protocol,
    server,
    target,
  }));
}

/** The number of flows in the answer to that question. Undefined for other answers. */
export function flowCountIn(answer: Buffer, sequence: number): number | undefined {
  for (const one of answersIn(answer)) {
    if (one.sequence !== sequence) continue;
    const count = find(answer, one.attributes, CTA_STATS_GLOBAL_ENTRIES);
    if (count !== undefined) return uintOf(answer, count);
  }
  return undefined;
}

/**
 * Decodes the flows of this protocol that this node has forwarded, without closed connections that conntrack still
 * remembers. Linux before 5.15 ignores a list's filter by status, and also lists flows that other nodes have forwarded.
 */
export function openFlowOf(protocol: TransportProtocol): DecodeFlow<Flow> {
  const decode = anyOpenFlowOf(protocol);
  return (bytes, flow) =>
    (uintOf(bytes, find(bytes, flow, CTA_STATUS)) & IPS_DST_NAT) === 0 ? [] : decode(bytes, flow);
}

/** The same with the flows that have no DNAT. */
export function anyOpenFlowOf(protocol: TransportProtocol): DecodeFlow<Flow> {
  const wanted = PROTOCOL_NUMBERS[protocol];
  return (bytes, flow) => {
    const tuple = find(bytes, flow, CTA_TUPLE_ORIG);
    const protocol = find(bytes, find(bytes, tuple, CTA_TUPLE_PROTO), CTA_PROTO_NUM);
    const status = uintOf(bytes, find(bytes, flow, CTA_STATUS));
    if (uintOf(bytes, protocol) !== wanted) return [];
    const info = find(bytes, flow, CTA_PROTOINFO);
    const tcp = find(bytes, info, CTA_PROTOINFO_TCP);
    if (isClosedByTarget(bytes, tcp)) return [];
    const state = find(bytes, tcp, CTA_PROTOINFO_TCP_STATE);
    if (state !== undefined) {
      const found = {
        state: uintOf(bytes, state),
        status,
        leftS: uintOf(bytes, find(bytes, flow, CTA_TIMEOUT)),
      };
      if (!OPEN_STATES.has(found.state) || closedMsAgo(found) !== undefined) return [];
    }
    const sctp = find(bytes, info, CTA_PROTOINFO_SCTP);
    const tag = uintOf(bytes, find(bytes, sctp, CTA_PROTOINFO_SCTP_VTAG_REPLY));
    // A closed association has no client to wake.
    if (
      sctp !== undefined &&
      uintOf(bytes, find(bytes, sctp, CTA_PROTOINFO_SCTP_STATE)) !== SCTP_CONNTRACK_ESTABLISHED
    ) {
      return [];
    }
    const request = endpointsOf(bytes, tuple);
    const reply = endpointsOf(bytes, find(bytes, flow, CTA_TUPLE_REPLY));
    if (request === undefined || reply === undefined) return [];
    return [
      {
        client: request.from,
        server: request.to,
        target: reply.from,
        replyTo: reply.to,
        ...defined({ tag: sctp && tag }),
      },
    ];
  };
}

/** Whether the target has sent the first FIN, and the client has acknowledged all data and that FIN. */
function isClosedByTarget(bytes: Buffer, tcp: Span | undefined): boolean {
  const flags = find(bytes, tcp, CTA_PROTOINFO_TCP_FLAGS_REPLY);
  if (flags === undefined) return false;
  return (bytes.readUInt8(flags.at) & (CLOSE_INIT | DATA_UNACKNOWLEDGED)) === CLOSE_INIT;
}

/** IP_CT_TCP_FLAG_… of linux/netfilter/nf_conntrack_tcp.h. */
const CLOSE_INIT = 0x04;
const DATA_UNACKNOWLEDGED = 0x10;
/** ESTABLISHED, FIN_WAIT, CLOSE_WAIT and LAST_ACK of the kernel's enum tcp_conntrack. */
const OPEN_STATES = new Set([3, 4, 5, 6]);
/** A value of the kernel's enum sctp_conntrack. */
const SCTP_CONNTRACK_ESTABLISHED = 4;

export function endpointsOf(
  bytes: Buffer,
  tuple: Span | undefined,
): { readonly from: Endpoint; readonly to: Endpoint } | undefined {
  const ip = find(bytes, tuple, CTA_TUPLE_IP);
  const ports = find(bytes, tuple, CTA_TUPLE_PROTO);
  const [from, to] = [addressIn(bytes, ip, IP_SOURCE), addressIn(bytes, ip, IP_DESTINATION)];
  const fromPort = find(bytes, ports, CTA_PROTO_SRC_PORT);
  const toPort = find(bytes, ports, CTA_PROTO_DST_PORT);
  if (!from || !to || !fromPort || !toPort) return undefined;
  return {
    from: { address: from, port: uintOf(bytes, fromPort) },
    to: { address: to, port: uintOf(bytes, toPort) },
  };
}
