/**
 * The layers of a packet: one or several messages, compressed if that makes them shorter, with a checksum for
 * receivers that know it, encrypted if there are keys. Decoding removes each layer at most once.
 */
import { crc32 } from "node:zlib";
import { ENCRYPTION_BYTES, type Keyring } from "./keyring.ts";
import { lzwCompress, lzwDecompress } from "./lzw.ts";
import { decodeMessage, Fields, MESSAGE_TYPE, type Message } from "./messages.ts";
import { DecodeError, PackedReader, packFields } from "./msgpack.ts";

/**
 * The length of a datagram, encryption and checksum included. It fits any path that carries IPv6 in a tunnel.
 */
export const PACKET_BYTES_MAX = 1_400;
/** Limit for the decompressed length. memberlist's own packets never exceed a datagram. */
const DECOMPRESSED_BYTES_MAX = 65_536;
/** Shorter packets are not compressed. */
const COMPRESS_BYTES_MIN = 256;
/** The number of messages in a compound is one byte. */
export const COMPOUND_MESSAGES_MAX = 255;
const CRC_BYTES = 5;
const COMPOUND_HEAD_BYTES = 2;
/** Bytes that a compound adds to each message. */
export const COMPOUND_ENTRY_BYTES = 2;
/** Bytes left for messages when all layers are present. */
export const MESSAGES_BYTES_MAX =
  PACKET_BYTES_MAX - ENCRYPTION_BYTES - CRC_BYTES - COMPOUND_HEAD_BYTES;

export interface PacketOptions {
  readonly keyring: Keyring | undefined;
  /** Whether the receiver's protocol version has checksums. */
  readonly crc: boolean;
}

/**
 * Encodes these messages as one datagram. They must be within MESSAGES_BYTES_MAX and COMPOUND_MESSAGES_MAX.
 */
export function encodePacket(messages: readonly Buffer[], { keyring, crc }: PacketOptions): Buffer {
  const [only] = messages;
  const joined = messages.length === 1 && only !== undefined ? only : compound(messages);
  const body = joined.length < COMPRESS_BYTES_MIN ? joined : shorter(joined, compress(joined));
  const checked = crc ? withCrc(body) : body;
  return keyring === undefined ? checked : keyring.encrypt(checked);
}

export interface DecodedPacket {
  readonly messages: readonly Message[];
  /** Errors of messages in a compound that could not be decoded. */
  readonly errors: readonly DecodeError[];
}

/** Throws DecryptionError when no key decrypts the packet, and DecodeError when it contains no valid message. */
export function decodePacket(bytes: Buffer, keyring: Keyring | undefined): DecodedPacket {
  let body = keyring === undefined ? bytes : keyring.decrypt(bytes);
  if (body[0] === MESSAGE_TYPE.hasCrc) body = checked(body);
  if (body[0] === MESSAGE_TYPE.compress) {
    body = decompress(new PackedReader(body, 1), DECOMPRESSED_BYTES_MAX);
  }
  if (body[0] !== MESSAGE_TYPE.compound) return { messages: [decodeMessage(body)], errors: [] };
  const messages: Message[] = [];
  const errors: DecodeError[] = [];
  for (const part of compoundParts(body)) {
    try {
      messages.push(decodeMessage(part));
    } catch (error) {
      if (!(error instanceof DecodeError)) throw error;
      errors.push(error);
    }
  }
  return { messages, errors };
}

/** Compresses a whole message or a whole stream. */
export function compress(body: Buffer): Buffer {
  const fields = packFields({ Algo: 0, Buf: lzwCompress(body) });
  return Buffer.concat([Buffer.of(MESSAGE_TYPE.compress), fields]);
}

export function decompress(reader: PackedReader, lengthMax: number): Buffer {
  const fields = Fields.read(reader);
  if (fields.uint32("Algo") !== 0) throw new DecodeError("unknown compression algorithm");
  return lzwDecompress(fields.bytes("Buf", lengthMax), lengthMax);
}

function shorter(plain: Buffer, compressed: Buffer): Buffer {
  return compressed.length < plain.length ? compressed : plain;
}

function compound(messages: readonly Buffer[]): Buffer {
  const head = Buffer.alloc(COMPOUND_HEAD_BYTES + COMPOUND_ENTRY_BYTES * messages.length);
  head[0] = MESSAGE_TYPE.compound;
  head[1] = messages.length;
  messages.forEach((message, index) => {
    head.writeUInt16BE(message.length, COMPOUND_HEAD_BYTES + COMPOUND_ENTRY_BYTES * index);
  });
  return Buffer.concat([head, ...messages]);
}

/** A truncated compound still yields its complete messages. */
function* compoundParts(body: Buffer): Generator<Buffer> {
  const count = body[1] ?? 0;
  let offset = COMPOUND_HEAD_BYTES + COMPOUND_ENTRY_BYTES * count;
  if (body.length < offset) throw new DecodeError("a compound ends within its list of lengths");
  for (let index = 0; index < count; index++) {
    const length = body.readUInt16BE(COMPOUND_HEAD_BYTES + COMPOUND_ENTRY_BYTES * index);
    yield body.subarray(offset, offset + length);
    offset += length;
  }
}

function withCrc(body: Buffer): Buffer {
  const head = Buffer.alloc(CRC_BYTES, MESSAGE_TYPE.hasCrc);
  head.writeUInt32BE(crc32(body), 1);
  return Buffer.concat([head, body]);
}

function checked(bytes: Buffer): Buffer {
  if (bytes.length < CRC_BYTES) throw new DecodeError("the checksum is truncated");
  const body = bytes.subarray(CRC_BYTES);
  if (bytes.readUInt32BE(1) !== crc32(body)) throw new DecodeError("the checksum is wrong");
  return body;
}
