/**
 * Messages of the kernel's socket diagnosis (linux/inet_diag.h): lists the established TCP connections of a network
 * namespace with their state, and closes one. Pure.
 */

import { addressOfBytes } from "../../base/net/ip-address.ts";
import { aligned, attribute, find, NLM_F_DUMP, request, type Span } from "../netlink/message.ts";
import type { Endpoint, SocketEnds } from "../packets/raw-packet.ts";
import { readU32, readU64, writeU32 } from "../system/byte-order.ts";
import { AF_INET6, IPPROTO_TCP } from "../system/sockets.ts";

export const SOCK_DIAG_BY_FAMILY = 20;
const SOCK_DESTROY = 21;
const INET_DIAG_REQ_SK_BPF_STORAGES = 2;
const INET_DIAG_INFO = 2;
const INET_DIAG_SK_BPF_STORAGES = 20;
const SK_DIAG_BPF_STORAGE = 1;
const SK_DIAG_BPF_STORAGE_MAP_VALUE = 3;
const TCP_ESTABLISHED = 1;
const TCP_FIN_WAIT1 = 4;
/** An open socket has not ended. A receiving one is connected, and its peer has not closed its side. */
export type SocketPhase = "open" | "connecting" | "receiving";
const STATES_OF: Readonly<Record<SocketPhase, readonly number[]>> = {
  // SYN_SENT.
  connecting: [2],
  // ESTABLISHED, FIN_WAIT1 and FIN_WAIT2.
  receiving: [1, 4, 5],
  // Also SYN_SENT, CLOSE_WAIT, LAST_ACK and CLOSING.
  open: [1, 4, 5, 2, 8, 9, 11],
};
/** The start of an IPv4 address in an IPv6 socket. */
const MAPPED_PREFIX = Buffer.from("00000000000000000000ffff", "hex");

/** Offsets in struct inet_diag_req_v2 and inet_diag_msg. The socket's identity is equal in both. */
export const REQUEST_BYTES = 56;
export const STATES_AT = 4;
const IDENTITY_IN_REQUEST = 8;
const IDENTITY_IN_ANSWER = 4;
const IDENTITY_BYTES = 48;
/** In the identity. */
const LOCAL_ADDRESS_AT = 4;
const REMOTE_ADDRESS_AT = 20;
export const RQUEUE_AT = 56;
const WQUEUE_AT = 60;
export const ANSWER_BYTES = 72;
/** Offsets in struct tcp_info. */
const LAST_DATA_SENT_AT = 44;
const LAST_DATA_RECEIVED_AT = 52;
const BYTES_ACKED_AT = 120;
const BYTES_RECEIVED_AT = 128;
const DATA_SEGMENTS_RECEIVED_AT = 152;
const DATA_SEGMENTS_SENT_AT = 156;

/** The counters of an accepted connection. */
export interface TCPCounters {
  /** Bytes from the client so far. */
  readonly received: number;
  /** The number of segments with those bytes, modulo 2^32. */
  readonly receivedSegments: number;
  /** Bytes to the client that it has acknowledged. */
  readonly sent: number;
  /** The number of segments with data to the client, modulo 2^32. */
  readonly sentSegments: number;
  /** Bytes that the program has not read. */
  readonly unreadBytes: number;
  /** Bytes that the program has written, and the client has not acknowledged. */
  readonly unsentBytes: number;
  /** Time since the last data from the client. */
  readonly receivedMs: number;
  /** Time since the last data to the client. */
  readonly sentMs: number;
}

export interface TCPConnection extends TCPCounters {
  readonly family: number;
  /** The kernel's identity of the socket (struct inet_diag_sockid): ports, addresses, link and cookie. */
  readonly identity: Buffer;
  readonly localPort: number;
  /** Address and port in the format of /proc/net/tcp. */
  readonly remote: string;
  /** The values that eBPF programs have stored at the socket. */
  readonly storedValues: readonly Buffer[];
}

/** Asks for all established connections, also those that a program has closed before its last bytes were delivered. */
export function listMessage(family: number, sequence: number, flags: number): Buffer {
  const body = Buffer.alloc(REQUEST_BYTES);
  body.writeUInt8(family, 0);
  body.writeUInt8(IPPROTO_TCP, 1);
  body.writeUInt8(1 << (INET_DIAG_INFO - 1), 2);
  writeU32(body, (1 << TCP_ESTABLISHED) | (1 << TCP_FIN_WAIT1), STATES_AT);
  // Without names of maps, the kernel adds the values of all maps.
  const values = attribute(INET_DIAG_REQ_SK_BPF_STORAGES, Buffer.alloc(0));
  return request(SOCK_DIAG_BY_FAMILY, flags, sequence, [body, values]);
}

/** Asks for the addresses of all connections in this phase. */
export function listOpenMessage(family: number, sequence: number, phase: SocketPhase): Buffer {
  const body = identified(family, Buffer.alloc(0));
  const states = STATES_OF[phase].reduce((bits, state) => bits | (1 << state), 0);
  writeU32(body, states, STATES_AT);
  return request(SOCK_DIAG_BY_FAMILY, NLM_F_DUMP, sequence, [body]);
}

/** Decodes the body of an answer, if its socket is connected to one of these addresses. */
export function socketTo(remotes: readonly Buffer[], bytes: Buffer, { at }: Span): SocketEnds[] {
  const identity = bytes.subarray(at + IDENTITY_IN_ANSWER);
  const addressAt = (start: number) => {
    if (bytes.readUInt8(at) !== AF_INET6) return identity.subarray(start, start + 4);
    const ipv4At = start + MAPPED_PREFIX.length;
    const isMapped = MAPPED_PREFIX.equals(identity.subarray(start, ipv4At));
    return identity.subarray(isMapped ? ipv4At : start, start + 16);
  };
  const remote = addressAt(REMOTE_ADDRESS_AT);
  if (!remotes.some((address) => address.equals(remote))) return [];
  const endOf = (address: Buffer, portAt: number): Endpoint => {
    return { address: addressOfBytes(address) ?? "", port: identity.readUInt16BE(portAt) };
  };
  return [{ local: endOf(addressAt(LOCAL_ADDRESS_AT), 0), remote: endOf(remote, 2) }];
}

/** Asks for the present state of one connection, without its record. */
export function stateMessage({ family, identity }: TCPConnection, sequence: number): Buffer {
  const body = identified(family, identity);
  body.writeUInt8(1 << (INET_DIAG_INFO - 1), 2);
  return request(SOCK_DIAG_BY_FAMILY, 0, sequence, [body]);
}

/** Asks to reset a connection. The kernel refuses that if it was built without CONFIG_INET_DIAG_DESTROY. */
export function resetMessage(
  { family, identity }: TCPConnection,
  sequence: number,
  flags: number,
): Buffer {
  return request(SOCK_DESTROY, flags, sequence, [identified(family, identity)]);
}

function identified(family: number, identity: Buffer): Buffer {
  const body = Buffer.alloc(REQUEST_BYTES);
  body.writeUInt8(family, 0);
  body.writeUInt8(IPPROTO_TCP, 1);
  identity.copy(body, IDENTITY_IN_REQUEST);
  return body;
}

/** Decodes the body of an answer. */
export function connectionIn(bytes: Buffer, { at, end }: Span): TCPConnection {
  const attributes = { at: at + ANSWER_BYTES, end };
  const info = find(bytes, attributes, INET_DIAG_INFO);
  const family = bytes.readUInt8(at);
  const from = at + IDENTITY_IN_ANSWER;
  const identity = Buffer.from(bytes.subarray(from, from + IDENTITY_BYTES));
  const received = info === undefined ? 0 : readU64(bytes, info.at + BYTES_RECEIVED_AT);
  const sent = info === undefined ? 0 : readU64(bytes, info.at + BYTES_ACKED_AT);
  return {
    family,
    identity,
    localPort: identity.readUInt16BE(0),
    remote: remoteOf(identity, family),
    unreadBytes: readU32(bytes, at + RQUEUE_AT),
    unsentBytes: readU32(bytes, at + WQUEUE_AT),
    received,
    sent,
    receivedSegments: info === undefined ? 0 : readU32(bytes, info.at + DATA_SEGMENTS_RECEIVED_AT),
    sentSegments: info === undefined ? 0 : readU32(bytes, info.at + DATA_SEGMENTS_SENT_AT),
    receivedMs: info === undefined ? 0 : readU32(bytes, info.at + LAST_DATA_RECEIVED_AT),
    sentMs: info === undefined ? 0 : readU32(bytes, info.at + LAST_DATA_SENT_AT),
    storedValues: valuesIn(bytes, find(bytes, attributes, INET_DIAG_SK_BPF_STORAGES)),
  };
}

function valuesIn(bytes: Buffer, storages: Span | undefined): readonly Buffer[] {
  const storage = find(bytes, storages, SK_DIAG_BPF_STORAGE);
  if (storages === undefined || storage === undefined) return [];
  const value = find(bytes, storage, SK_DIAG_BPF_STORAGE_MAP_VALUE);
  const later = valuesIn(bytes, { at: aligned(storage.end), end: storages.end });
  return value === undefined ? later : [bytes.subarray(value.at, value.end), ...later];
}

/** Each word of the address is printed as a number of the host's byte order, as in /proc/net/tcp. */
function remoteOf(identity: Buffer, family: number): string {
  const words = family === AF_INET6 ? [0, 4, 8, 12] : [0];
  const address = words.map((at) => hexadecimal(readU32(identity, REMOTE_ADDRESS_AT + at), 8));
  return `${address.join("")}:${hexadecimal(identity.readUInt16BE(2), 4)}`;
}

function hexadecimal(value: number, digits: number): string {
  return value.toString(16).toUpperCase().padStart(digits, "0");
}
