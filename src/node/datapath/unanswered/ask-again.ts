/** Prepares logged packets of waiting clients to be sent again from their original source. Pure. */

import { addressOfBytes } from "../../../base/net/ip-address.ts";
import { LOOPBACK } from "../../../kernel/bpf/program-hook.ts";
import type { LoggedPacket } from "../../../kernel/nft/packet-log.ts";
import { type RawPacket, transportChecksum } from "../../../kernel/packets/raw-packet.ts";
import {
  completeSCTP,
  SCTP_CHECKSUM_AT,
  SCTP_HEADER_BYTES,
} from "../../../kernel/packets/sctp-packet.ts";
import {
  AF_INET,
  AF_INET6,
  IPPROTO_SCTP,
  IPPROTO_TCP,
  IPPROTO_UDP,
  socketAddress,
} from "../../../kernel/system/sockets.ts";
import type { Frame } from "./link-hook.ts";

/** Offset of the checksum and minimum header length, by protocol. */
const TRANSPORTS: ReadonlyMap<number, { readonly checksumAt: number; readonly bytesMin: number }> =
  new Map([
    [IPPROTO_TCP, { checksumAt: 16, bytesMin: 20 }],
    [IPPROTO_UDP, { checksumAt: 6, bytesMin: 8 }],
    [IPPROTO_SCTP, { checksumAt: SCTP_CHECKSUM_AT, bytesMin: SCTP_HEADER_BYTES }],
  ]);
const IP_HEADER_BYTES_MIN = 20;
const IP6_HEADER_BYTES = 40;
const PORTS_BYTES = 4;
const ETHERNET_HEADER_BYTES = 14;
const MAC_BYTES = 6;
const ETHERNET_OF_IP = Buffer.from([0x08, 0x00]);
const ETHERNET_OF_IP6 = Buffer.from([0x86, 0xdd]);
/** A placeholder MAC address that `weft_again` in ../offload/forward.c recognizes. */
const NOBODY = Buffer.from([0x02, 0x42, 0, 0, 0, 0]);
/** Set in fragments. */
const FRAGMENT = 0x3fff;

interface Parts {
  readonly family: RawPacket["family"];
  readonly protocol: number;
  /** Views into the packet. */
  readonly from: Buffer;
  readonly to: Buffer;
  readonly segment: Buffer;
}

export interface AskedAgain {
  /** Packets of this host's processes. */
  readonly own: readonly RawPacket[];
  /** Packets that arrived by links. */
  readonly others: readonly Frame[];
}

/**
 * Keeps the last of several SYNs or INITs of one client port, and each datagram, because datagrams may be different
 * requests.
 */
export function askedAgain(logged: readonly LoggedPacket[]): AskedAgain {
  const own = new Map<string, RawPacket>();
  const others = new Map<string, Frame>();
  for (const [index, one] of logged.entries()) {
    const packet = Buffer.from(one.packet);
    const parts = partsOf(packet);
    const address = parts && addressOfBytes(parts.to);
    if (parts === undefined || address === undefined) continue;
    complete(parts);
    const { family, protocol, from, to, segment } = parts;
    const flow = Buffer.concat([from, to, segment.subarray(0, PORTS_BYTES)]).toString("hex");
    const key = protocol === IPPROTO_UDP ? `${flow} ${index}` : `${flow} ${protocol}`;
    if (one.link > LOOPBACK) {
      const frame = frameOf(one, family, packet);
      if (frame !== undefined) others.set(key, frame);
    } else if (!isOfALink(to)) own.set(key, { family, packet, to: socketAddress(address) });
  }
  return { own: [...own.values()], others: [...others.values()] };
}

/**
 * A frame to the link's own address, as it arrived. Undefined for links without addresses. Clients there retransmit on
 * their own.
 */
function frameOf(
  { link, linkHeader }: LoggedPacket,
  family: Parts["family"],
  packet: Buffer,
): Frame | undefined {
  if (linkHeader.length !== ETHERNET_HEADER_BYTES) return undefined;
  const kind = family === AF_INET ? ETHERNET_OF_IP : ETHERNET_OF_IP6;
  return { link, frame: Buffer.concat([linkHeader.subarray(0, MAC_BYTES), NOBODY, kind, packet]) };
}

/** Undefined for fragments and for protocols without published ports. */
function partsOf(packet: Buffer): Parts | undefined {
  const parts = packet.readUInt8(0) >> 4 === 6 ? partsOf6(packet) : partsOf4(packet);
  const bytesMin = TRANSPORTS.get(parts?.protocol ?? 0)?.bytesMin ?? Number.POSITIVE_INFINITY;
  return parts !== undefined && parts.segment.length >= bytesMin ? parts : undefined;
}

function partsOf4(packet: Buffer): Parts | undefined {
  if (packet.length < IP_HEADER_BYTES_MIN) return undefined;
  const length = packet.readUInt16BE(2);
  if (length > packet.length || (packet.readUInt16BE(6) & FRAGMENT) !== 0) return undefined;
  return {
    family: AF_INET,
    protocol: packet.readUInt8(9),
    from: packet.subarray(12, 16),
    to: packet.subarray(16, 20),
    segment: packet.subarray((packet.readUInt8(0) & 0xf) * 4, length),
  };
}

function partsOf6(packet: Buffer): Parts | undefined {
  if (packet.length < IP6_HEADER_BYTES) return undefined;
  const end = IP6_HEADER_BYTES + packet.readUInt16BE(4);
  if (end > packet.length) return undefined;
  return {
    family: AF_INET6,
    protocol: packet.readUInt8(6),
    from: packet.subarray(8, 24),
    to: packet.subarray(24, 40),
    segment: packet.subarray(IP6_HEADER_BYTES, end),
  };
}

/** A packet to fe80::/10 would need the link's name. */
function isOfALink(address: Buffer): boolean {
  return address.length === 16 && (address.readUInt16BE(0) & 0xffc0) === 0xfe80;
}

/** Within a host, the kernel leaves checksums to hardware. A logged packet may have none yet. */
function complete({ protocol, from, to, segment }: Parts): void {
  if (protocol === IPPROTO_SCTP) return completeSCTP(segment);
  const at = TRANSPORTS.get(protocol)?.checksumAt ?? 0;
  segment.writeUInt16BE(0, at);
  // 0 would mean that the datagram has no checksum.
  segment.writeUInt16BE(transportChecksum({ from, to, protocol }, segment) || 0xffff, at);
}
