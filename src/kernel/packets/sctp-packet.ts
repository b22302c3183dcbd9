/** SCTP packets (RFC 9260). Pure. */
import { IPPROTO_SCTP } from "../system/sockets.ts";
import { type Endpoint, type RawPacket, rawPacketOf } from "./raw-packet.ts";

export const SCTP_CHECKSUM_AT = 8;
export const SCTP_HEADER_BYTES = 12;
const CHUNK_HEADER_BYTES = 4;
const ABORT = 6;

/** An ABORT that ends an association. `tag` is the receiver's verification tag. */
export function abortOf(from: Endpoint, to: Endpoint, tag: number): RawPacket {
  const segment = Buffer.alloc(SCTP_HEADER_BYTES + CHUNK_HEADER_BYTES);
  segment.writeUInt16BE(from.port, 0);
  segment.writeUInt16BE(to.port, 2);
  segment.writeUInt32BE(tag, 4);
  segment.writeUInt8(ABORT, SCTP_HEADER_BYTES);
  segment.writeUInt16BE(CHUNK_HEADER_BYTES, SCTP_HEADER_BYTES + 2);
  completeSCTP(segment);
  return rawPacketOf({ from: from.address, to: to.address, protocol: IPPROTO_SCTP }, segment);
}

/** Writes the checksum of an SCTP packet: CRC32c with the least significant byte first (RFC 9260, appendix A). */
export function completeSCTP(segment: Buffer): void {
  segment.writeUInt32LE(0, SCTP_CHECKSUM_AT);
  segment.writeUInt32LE(crc32c(segment), SCTP_CHECKSUM_AT);
}

/** The Castagnoli polynomial, with reversed bits. */
const POLYNOMIAL = 0x82f63b78;
const BITS = 8;

function crc32c(bytes: Buffer): number {
  let sum = 0xffffffff;
  for (const byte of bytes) {
    sum ^= byte;
    for (let bit = 0; bit < BITS; bit++) sum = (sum >>> 1) ^ (sum & 1 ? POLYNOMIAL : 0);
  }
  return ~sum >>> 0;
}
