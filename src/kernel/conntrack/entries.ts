/** Conntrack's entries of TCP and UDP as a whole: decodes them from a list, and encodes their insertion. Pure. */

import { isOfIPv6 } from "../../base/net/ip-address.ts";
import {
  attribute,
  find,
  NLM_F_ACK,
  NLM_F_CREATE,
  NLM_F_EXCL,
  nested,
  networkU32,
  type Span,
  u8,
  uintOf,
} from "../netlink/message.ts";
import { bytesOf, type Endpoint } from "../packets/raw-packet.ts";
import { AF_INET, AF_INET6, IPPROTO_TCP, IPPROTO_UDP } from "../system/sockets.ts";
import { closedMsAgo } from "./closed-connections.ts";
import * as ct from "./ctnetlink.ts";
import { endpointsOf, type Flow } from "./listed-flows.ts";

/** The phases of a TCP connection. A UDP flow is always established. */
export const OPEN_PHASES = [
  "opening",
  "established",
  "fin-wait",
  "close-wait",
  "last-ack",
] as const;
export type OpenPhase = (typeof OPEN_PHASES)[number];

export interface NewEntry extends Omit<Flow, "tag"> {
  readonly protocol: "tcp" | "udp";
  /** The zone of the original direction. Replies have none. */
  readonly zone: number;
  readonly phase: OpenPhase;
  readonly timeoutS: number;
  /** Packets do not renew the timeout. */
  readonly isTimeoutFixed?: true;
}

export interface Entry extends Omit<NewEntry, "phase" | "timeoutS" | "isTimeoutFixed"> {
  /** A hash of the tuple and of the entry's place in memory. A connection that reopens a closed entry often gets the same one. */
  readonly id: number;
  readonly phase: OpenPhase | "closed";
  /** Whether conntrack checks sequence numbers, for which it has to see both directions. */
  readonly isStrict: boolean;
}

const IPCTNL_MSG_CT_NEW = 0;
const CTA_NAT_SRC = 6;
const CTA_NAT_DST = 13;
const CTA_ZONE = 18;
const CTA_NAT_V4_MINIP = 1;
const CTA_NAT_PROTO = 3;
const CTA_NAT_V6_MINIP = 4;
const CTA_PROTONAT_PORT_MIN = 1;
const CTA_PROTOINFO_TCP_FLAGS_ORIGINAL = 4;
const IPS_CONFIRMED = 1 << 3;
const IPS_FIXED_TIMEOUT = 1 << 10;
const IP_CT_TCP_FLAG_BE_LIBERAL = 0x08;
/** One attribute for each direction, with a byte of flags and their mask. */
const TCP_FLAGS = [CTA_PROTOINFO_TCP_FLAGS_ORIGINAL, ct.CTA_PROTOINFO_TCP_FLAGS_REPLY];
const LIBERAL = TCP_FLAGS.map((type) =>
  attribute(type, Buffer.alloc(2, IP_CT_TCP_FLAG_BE_LIBERAL)),
);

/** By enum tcp_conntrack. All later states are closed. */
const PHASES = ["closed", "opening", ...OPEN_PHASES] as const;

/** Leaves out other protocols, and the zones of other programs, which apply to both directions. */
export function entryOf(bytes: Buffer, flow: Span): Entry[] {
  const number = (within: Span | undefined, type: number) =>
    uintOf(bytes, find(bytes, within, type));
  const original = find(bytes, flow, ct.CTA_TUPLE_ORIG);
  const protocol = number(find(bytes, original, ct.CTA_TUPLE_PROTO), ct.CTA_PROTO_NUM);
  const isTCP = protocol === IPPROTO_TCP;
  if ((!isTCP && protocol !== IPPROTO_UDP) || number(flow, CTA_ZONE) !== 0) return [];
  const request = endpointsOf(bytes, original);
  const reply = endpointsOf(bytes, find(bytes, flow, ct.CTA_TUPLE_REPLY));
  if (request === undefined || reply === undefined) return [];
  const tcp = find(bytes, find(bytes, flow, ct.CTA_PROTOINFO), ct.CTA_PROTOINFO_TCP);
  const state = number(tcp, ct.CTA_PROTOINFO_TCP_STATE);
  const tracked = {
    state,
    status: number(flow, ct.CTA_STATUS),
    leftS: number(flow, ct.CTA_TIMEOUT),
  };
  const phase = closedMsAgo(tracked) === undefined ? (PHASES[state] ?? "closed") : "closed";
  const isLiberal = (type: number) => ((number(tcp, type) >> 8) & IP_CT_TCP_FLAG_BE_LIBERAL) !== 0;
  return [
    {
      protocol: isTCP ? "tcp" : "udp",
      id: number(flow, ct.CTA_ID),
      zone: number(original, ct.CTA_TUPLE_ZONE),
      client: request.from,
      server: request.to,
      target: reply.from,
      replyTo: reply.to,
      phase: isTCP ? phase : "established",
      isStrict: isTCP && !TCP_FLAGS.every(isLiberal),
    },
  ];
}

/**
 * Inserts an entry that has seen both directions. Both translations are always given, because the kernel would otherwise
 * choose another port where it finds a clash.
 */
export function insertionMessage(entry: NewEntry, sequence: number): Buffer {
  const { protocol, client, server, zone } = entry;
  const original = tupleOf(protocol, client, server);
  const fixed = entry.isTimeoutFixed ? IPS_FIXED_TIMEOUT : 0;
  const attributes = [
    nested(ct.CTA_TUPLE_ORIG, zone === 0 ? original : [...original, u16(ct.CTA_TUPLE_ZONE, zone)]),
    nested(ct.CTA_TUPLE_REPLY, tupleOf(protocol, server, client)),
    translation(CTA_NAT_DST, entry.target),
    translation(CTA_NAT_SRC, entry.replyTo),
    networkU32(ct.CTA_TIMEOUT, entry.timeoutS),
    networkU32(ct.CTA_STATUS, IPS_CONFIRMED | ct.IPS_SEEN_REPLY | ct.IPS_ASSURED | fixed),
    ...(protocol === "tcp" ? [tcpInfo([stateOf(entry.phase), ...LIBERAL])] : []),
  ];
  const flags = NLM_F_ACK | NLM_F_CREATE | NLM_F_EXCL;
  return ct.message(IPCTNL_MSG_CT_NEW, flags, sequence, attributes, familyOf(client.address));
}

/** Deletes the entry, unless one with another ID has taken its place. Without an ID, it deletes any entry of these answers. */
export function removalMessage(
  { protocol, target, replyTo, id }: Omit<Entry, "id"> & { readonly id: number | undefined },
  sequence: number,
): Buffer {
  const reply = nested(ct.CTA_TUPLE_REPLY, tupleOf(protocol, target, replyTo));
  const attributes = id === undefined ? [reply] : [reply, networkU32(ct.CTA_ID, id)];
  const family = familyOf(target.address);
  return ct.message(ct.IPCTNL_MSG_CT_DELETE, NLM_F_ACK, sequence, attributes, family);
}

/** Asks for the entry of a TCP connection. The kernel answers with it, or with ENOENT. */
export function lookupMessage(client: Endpoint, server: Endpoint, sequence: number): Buffer {
  const original = nested(ct.CTA_TUPLE_ORIG, tupleOf("tcp", client, server));
  return ct.message(ct.IPCTNL_MSG_CT_GET, 0, sequence, [original], familyOf(client.address));
}

/** Ends the checks of a TCP connection's sequence numbers. */
export function relaxingMessage({ protocol, target, replyTo }: Entry, sequence: number): Buffer {
  const attributes = [
    nested(ct.CTA_TUPLE_REPLY, tupleOf(protocol, target, replyTo)),
    tcpInfo(LIBERAL),
  ];
  return ct.message(IPCTNL_MSG_CT_NEW, NLM_F_ACK, sequence, attributes, familyOf(target.address));
}

export function familyOf(address: string): number {
  return isOfIPv6(address) ? AF_INET6 : AF_INET;
}

function tupleOf(protocol: Entry["protocol"], from: Endpoint, to: Endpoint): Buffer[] {
  const version = isOfIPv6(from.address) ? 1 : 0;
  return [
    nested(ct.CTA_TUPLE_IP, [
      attribute(ct.IP_SOURCE[version], bytesOf(from.address)),
      attribute(ct.IP_DESTINATION[version], bytesOf(to.address)),
    ]),
    nested(ct.CTA_TUPLE_PROTO, [
      u8(ct.CTA_PROTO_NUM, ct.PROTOCOL_NUMBERS[protocol]),
      u16(ct.CTA_PROTO_SRC_PORT, from.port),
      u16(ct.CTA_PROTO_DST_PORT, to.port),
    ]),
  ];
}

function translation(type: number, { address, port }: Endpoint): Buffer {
  return nested(type, [
    attribute(isOfIPv6(address) ? CTA_NAT_V6_MINIP : CTA_NAT_V4_MINIP, bytesOf(address)),
    nested(CTA_NAT_PROTO, [u16(CTA_PROTONAT_PORT_MIN, port)]),
  ]);
}

/** An opening connection is inserted as established, because the rest of its handshake may take another way. */
function stateOf(phase: OpenPhase): Buffer {
  return u8(
    ct.CTA_PROTOINFO_TCP_STATE,
    PHASES.indexOf(phase === "opening" ? "established" : phase),
  );
}

function tcpInfo(attributes: readonly Buffer[]): Buffer {
  return nested(ct.CTA_PROTOINFO, [nested(ct.CTA_PROTOINFO_TCP, attributes)]);
}

/** In network byte order. */
function u16(type: number, value: number): Buffer {
  return attribute(type, Buffer.of(value >> 8, value & 0xff));
}
