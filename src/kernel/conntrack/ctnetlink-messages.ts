/**
 * Messages that delete or list conntrack entries by a filter. The kernel walks its table, and copies only matching
 * entries. Pure.
 */

import { isOfIPv6 } from "../../base/net/ip-address.ts";
import {
  attribute,
  hostU32,
  NLM_F_ACK,
  NLM_F_DUMP,
  nested,
  networkU32,
  u8,
} from "../netlink/message.ts";
import type { TransportProtocol } from "../system/sockets.ts";
import { AF_INET, AF_INET6, AF_UNSPEC, IPPROTO_SCTP, IPPROTO_TCP } from "../system/sockets.ts";
import { type Forget } from "./conntrack.ts";
import {
  CTA_FILTER,
  CTA_FILTER_ORIG_FLAGS,
  CTA_FILTER_REPLY_FLAGS,
  CTA_ID,
  CTA_IP_V4_SRC,
  CTA_PROTO_DST_PORT,
  CTA_PROTO_NUM,
  CTA_STATUS,
  CTA_STATUS_MASK,
  CTA_TUPLE_IP,
  CTA_TUPLE_ORIG,
  CTA_TUPLE_PROTO,
  CTA_TUPLE_REPLY,
  IPCTNL_MSG_CT_DELETE,
  IPCTNL_MSG_CT_GET,
  IPCTNL_MSG_CT_GET_STATS,
  IPS_ASSURED,
  IPS_DST_NAT,
  IPS_SEEN_REPLY,
  message,
  PROTOCOL_NUMBERS,
} from "./ctnetlink.ts";
import type { ListedFlow } from "./listed-flows.ts";
import { hostAddresses, isOwnAmong } from "./own-addresses.ts";

/** Parts of a tuple that the filter compares. */
const BY_SOURCE = 1 << 0;
export const BY_PROTOCOL = 1 << 3;
export const BY_DESTINATION_PORT = 1 << 5;

/**
 * The kernel's filter by an IPv6 address is inverted (at least from Linux 5.8 to 6.18): it matches every other address.
 * Such flows are listed and deleted one by one.
 */
export function isByAddress6(forget: Forget): boolean {
  return "address" in forget && isOfIPv6(forget.address);
}

/** Deletes all matching entries. The kernel acknowledges the sequence number. */
export function deletionMessage(forget: Forget, sequence: number): Buffer {
  const attributes = attributesOf(forget);
  return message(IPCTNL_MSG_CT_DELETE, NLM_F_ACK, sequence, attributes, familyOf(forget));
}

/**
 * Deletes one listed entry. The kernel acknowledges the sequence number. The reply's tuple identifies it, because the
 * client may have opened another connection from the same port, which is forwarded elsewhere.
 */
export function flowDeletionMessage({ id, reply, family }: ListedFlow, sequence: number): Buffer {
  const attributes = [nested(CTA_TUPLE_REPLY, [reply]), attribute(CTA_ID, id)];
  return message(IPCTNL_MSG_CT_DELETE, NLM_F_ACK, sequence, attributes, family);
}

/** Lists the matching entries, as far as the kernel can filter them. */
export function filteredListMessage(forget: Forget, sequence: number): Buffer {
  const attributes = attributesOf(forget);
  return message(IPCTNL_MSG_CT_GET, NLM_F_DUMP, sequence, attributes, familyOf(forget));
}

/** Lists a set of entries that contains all matching ones. `family` limits it to one address family. */
export function candidatesMessage(
  forget: readonly Forget[],
  family: typeof AF_INET6 | typeof AF_UNSPEC,
  sequence: number,
): Buffer {
  const areTargets = forget.every(({ kind }) => TRAITS[kind].hasDNAT);
  const attributes = areTargets ? status(IPS_DST_NAT, IPS_DST_NAT) : [];
  return message(IPCTNL_MSG_CT_GET, NLM_F_DUMP, sequence, attributes, family);
}

/** Whether a listed entry matches any of these. */
export function matcherOf(forget: readonly Forget[]): (flow: ListedFlow) => boolean {
  const isOwn = isOwnAmong(hostAddresses());
  const kindsOf = new Map<string, Forget["kind"][]>();
  for (const one of forget) {
    const key = "address" in one ? one.address : `${familyOf(one)} ${one.port}`;
    kindsOf.set(key, [...(kindsOf.get(key) ?? []), one.kind]);
  }
  return (flow) =>
    [flow.answersFrom, `${flow.family} ${flow.askedPort}`].some((key) =>
      kindsOf
        .get(key)
        ?.some((kind) => isOfKind(kind, flow) && (!isByOwnPort(kind) || isOwn(flow.answersFrom))),
    );
}

/** Whether only flows to the host's own addresses are meant. */
export function isByOwnPort(kind: Forget["kind"]): boolean {
  return kind === "unforwarded-sctp";
}

/** Ignores address and port. */
function isOfKind(kind: Forget["kind"], flow: ListedFlow): boolean {
  const {
    protocol,
    status: [value, mask],
  } = TRAITS[kind];
  return (protocol === undefined || flow.protocol === protocol) && (flow.status & mask) === value;
}

/** Asks for the number of entries. The cost does not depend on it. */
export function countMessage(sequence: number): Buffer {
  return message(IPCTNL_MSG_CT_GET_STATS, 0, sequence, [], AF_UNSPEC);
}

/** Lists entries that this node has forwarded to the IPv4 address. */
export function listMessage(
  protocol: TransportProtocol,
  address: string,
  sequence: number,
): Buffer {
  const attributes = [...repliesFrom(address, protocolOf(protocol)), ...ANSWERED];
  return message(IPCTNL_MSG_CT_GET, NLM_F_DUMP, sequence, attributes, AF_INET);
}

/** The same for all IPv6 addresses. */
export function listAllMessage6(protocol: TransportProtocol, sequence: number): Buffer {
  const attributes = [...repliesOf(protocolOf(protocol)), ...ANSWERED];
  return message(IPCTNL_MSG_CT_GET, NLM_F_DUMP, sequence, attributes, AF_INET6);
}

export function listEverythingMessage(sequence: number): Buffer {
  return message(IPCTNL_MSG_CT_GET, NLM_F_DUMP, sequence, [], AF_UNSPEC);
}

/** Lists all entries with DNAT by this node. */
export function listTranslatedMessage(sequence: number): Buffer {
  const dnat = status(IPS_DST_NAT, IPS_DST_NAT);
  return message(IPCTNL_MSG_CT_GET, NLM_F_DUMP, sequence, dnat, AF_UNSPEC);
}

function attributesOf(forget: Forget): readonly Buffer[] {
  const {
    protocol,
    status: [value, mask],
  } = TRAITS[forget.kind];
  if ("port" in forget) return [...sctpSentTo(forget.port), ...status(value, mask)];
  const ofProtocol = protocol === undefined ? [] : [u8(CTA_PROTO_NUM, protocol)];
  return [...repliesFrom(forget.address, ofProtocol), ...(mask === 0 ? [] : status(value, mask))];
}

interface Traits {
  readonly protocol?: number;
  readonly status: readonly [value: number, mask: number];
  /** Whether all of them have DNAT. */
  readonly hasDNAT: boolean;
}

/** Properties of each kind besides address and port. */
const TRAITS: Readonly<Record<Forget["kind"], Traits>> = {
  "all-to": { status: [0, 0], hasDNAT: false },
  "half-open-to": {
    protocol: IPPROTO_TCP,
    status: [IPS_DST_NAT, IPS_DST_NAT | IPS_SEEN_REPLY],
    hasDNAT: true,
  },
  "half-open-sctp-to": {
    protocol: IPPROTO_SCTP,
    status: [IPS_DST_NAT, IPS_DST_NAT | IPS_ASSURED],
    hasDNAT: true,
  },
  "unforwarded-to": { status: [0, IPS_DST_NAT], hasDNAT: false },
  "unforwarded-sctp": {
    protocol: IPPROTO_SCTP,
    status: [0, IPS_DST_NAT | IPS_ASSURED],
    hasDNAT: false,
  },
};

function protocolOf(protocol: TransportProtocol): readonly Buffer[] {
  return [u8(CTA_PROTO_NUM, PROTOCOL_NUMBERS[protocol])];
}

const ANSWERED = status(IPS_DST_NAT | IPS_SEEN_REPLY, IPS_DST_NAT | IPS_SEEN_REPLY);

function familyOf(forget: Forget): number {
  return "port" in forget && forget.family === 6 ? AF_INET6 : AF_INET;
}

/** The reply's source is the target, whatever the original destination was. */
function repliesFrom(address: string, protocol: readonly Buffer[]): readonly Buffer[] {
  const source = Buffer.from(address.split(".").map(Number));
  const flags = BY_SOURCE | (protocol.length > 0 ? BY_PROTOCOL : 0);
  return [
    nested(CTA_TUPLE_REPLY, [
      nested(CTA_TUPLE_IP, [attribute(CTA_IP_V4_SRC, source)]),
      ...(protocol.length > 0 ? [nested(CTA_TUPLE_PROTO, protocol)] : []),
    ]),
    nested(CTA_FILTER, [hostU32(CTA_FILTER_REPLY_FLAGS, flags)]),
  ];
}

function repliesOf(protocol: readonly Buffer[]): readonly Buffer[] {
  return [
    nested(CTA_TUPLE_REPLY, [nested(CTA_TUPLE_PROTO, protocol)]),
    nested(CTA_FILTER, [hostU32(CTA_FILTER_REPLY_FLAGS, BY_PROTOCOL)]),
  ];
}

/** The destination port in a filter's tuple. */
export function portAttribute(port: number): Buffer {
  return attribute(CTA_PROTO_DST_PORT, Buffer.of(port >> 8, port & 0xff));
}

function sctpSentTo(port: number): readonly Buffer[] {
  return [
    nested(CTA_TUPLE_ORIG, [
      nested(CTA_TUPLE_PROTO, [u8(CTA_PROTO_NUM, IPPROTO_SCTP), portAttribute(port)]),
    ]),
    nested(CTA_FILTER, [hostU32(CTA_FILTER_ORIG_FLAGS, BY_PROTOCOL | BY_DESTINATION_PORT)]),
  ];
}

/** Only DNAT by this node counts. If another node forwarded a flow, that node moves it. */
export function status(value: number, mask: number): readonly Buffer[] {
  return [networkU32(CTA_STATUS, value), networkU32(CTA_STATUS_MASK, mask)];
}
