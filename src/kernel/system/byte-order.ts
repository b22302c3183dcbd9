/** Reads and writes numbers in the host's byte order, as the kernel's structures have them. */
import { endianness } from "node:os";

const LITTLE_ENDIAN = endianness() === "LE";

export function writeU16(into: Buffer, value: number, at: number): void {
  if (LITTLE_ENDIAN) into.writeUInt16LE(value, at);
  else into.writeUInt16BE(value, at);
}

export function writeU32(into: Buffer, value: number, at: number): void {
  if (LITTLE_ENDIAN) into.writeUInt32LE(value, at);
  else into.writeUInt32BE(value, at);
}

export function readU16(from: Buffer, at: number): number {
  return LITTLE_ENDIAN ? from.readUInt16LE(at) : from.readUInt16BE(at);
}

export function readU32(from: Buffer, at: number): number {
  return LITTLE_ENDIAN ? from.readUInt32LE(at) : from.readUInt32BE(at);
}

/** A number of eight bytes in host byte order. Above 2^53 it is rounded. */
export function readU64(from: Buffer, at: number): number {
  return Number(LITTLE_ENDIAN ? from.readBigUInt64LE(at) : from.readBigUInt64BE(at));
}
