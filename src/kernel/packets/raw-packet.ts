/** Sends packets with self-made headers, whose source may be another host. */

import { assert } from "../../base/assert.ts";
import { addressBytes } from "../../base/net/ip-address.ts";
import { CallError, type Libc } from "../system/libc.ts";
import type { Within } from "../system/netns.ts";
import {
  AF_INET,
  AF_INET6,
  IPPROTO_RAW,
  MSG_DONTWAIT,
  SOCK_CLOEXEC,
  SOCK_RAW,
  socketAddress,
} from "../system/sockets.ts";

const IP_HEADER_BYTES = 20;
const IP6_HEADER_BYTES = 40;
const VERSION6 = 0x60;
const IPV4_BYTES = 4;
const VERSION_AND_LENGTH = 0x45;
const DONT_FRAGMENT = 0x4000;
const TTL = 64;

export interface Endpoint {
  readonly address: string;
  readonly port: number;
}

/** The addresses of a socket as its packets have them. */
export interface SocketEnds {
  readonly local: Endpoint;
  readonly remote: Endpoint;
}

export interface RawPacket {
  readonly family: typeof AF_INET | typeof AF_INET6;
  /** The packet from its IP header on. For IPv4 the kernel writes length, identification and header checksum. */
  readonly packet: Buffer;
  /** The destination as struct sockaddr_in or sockaddr_in6. */
  readonly to: Buffer;
}

/**
 * Sends the packets in the network namespace in which `within` runs its work. Packets that the kernel refuses are lost.
 */
export function sendRawPackets(
  { socket, sendto, close }: Libc,
  packets: readonly RawPacket[],
  within: Within = (work) => work(),
): void {
  for (const family of [AF_INET, AF_INET6]) {
    const own = packets.filter((one) => one.family === family);
    if (own.length === 0) continue;
    const fd = within(() => socket(family, SOCK_RAW | SOCK_CLOEXEC, IPPROTO_RAW));
    if (fd < 0) throw new CallError("no raw socket", fd);
    try {
      for (const { packet, to } of own) sendto(fd, packet, MSG_DONTWAIT, to);
    } finally {
      close(fd);
    }
  }
}

/** A packet with this content between two addresses. */
export function rawPacketOf(
  { from, to, protocol }: { from: string; to: string; protocol: number },
  segment: Buffer,
): RawPacket {
  const addresses = Buffer.concat([bytesOf(from), bytesOf(to)]);
  const isIPv4 = addresses.length === 2 * IPV4_BYTES;
  const header = isIPv4 ? ipHeader(protocol, segment) : ip6Header(protocol, segment);
  addresses.copy(header, header.length - addresses.length);
  return {
    family: isIPv4 ? AF_INET : AF_INET6,
    packet: Buffer.concat([header, segment]),
    to: socketAddress(to),
  };
}

function ipHeader(protocol: number, segment: Buffer): Buffer {
  const header = Buffer.alloc(IP_HEADER_BYTES);
  header.writeUInt8(VERSION_AND_LENGTH, 0);
  header.writeUInt16BE(IP_HEADER_BYTES + segment.length, 2);
  header.writeUInt16BE(DONT_FRAGMENT, 6);
  header.writeUInt8(TTL, 8);
  header.writeUInt8(protocol, 9);
  return header;
}

function ip6Header(protocol: number, segment: Buffer): Buffer {
  const header = Buffer.alloc(IP6_HEADER_BYTES);
  header.writeUInt8(VERSION6, 0);
  header.writeUInt16BE(segment.length, 4);
  header.writeUInt8(protocol, 6);
  header.writeUInt8(TTL, 7);
  return header;
}

export function bytesOf(address: string): Buffer {
  const bytes = addressBytes(address);
  assert(bytes !== undefined, `${address} is no address`);
  return bytes;
}

/**
 * Checksum of a TCP segment or UDP datagram whose checksum field is 0 (RFC 1071). The wider fields of IPv6's
 * pseudo-header (RFC 8200 §8.1) have the same sum.
 */
export function transportChecksum(
  { from, to, protocol }: { from: Buffer; to: Buffer; protocol: number },
  segment: Buffer,
): number {
  const length = [segment.length >>> 8, segment.length & 0xff];
  const padding = segment.length % 2 === 0 ? [] : [0];
  const bytes = Buffer.concat([
    ...[from, to, Buffer.from([0, protocol, ...length])],
    ...[segment, Buffer.from(padding)],
  ]);
  let sum = 0;
  for (let at = 0; at < bytes.length; at += 2) sum += bytes.readUInt16BE(at);
  while (sum > 0xffff) sum = (sum & 0xffff) + (sum >>> 16);
  return ~sum & 0xffff;
}
