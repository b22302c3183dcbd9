/**
 * Encodes and decodes netlink messages: a header, a structure of the kernel's part, and attributes (linux/netlink.h).
 * Pure.
 */
import { readU16, readU32, writeU16, writeU32 } from "../system/byte-order.ts";

const NLMSG_ERROR = 2;
const NLMSG_DONE = 3;
const NLM_F_REQUEST = 1;
export const NLM_F_ACK = 4;
export const NLM_F_DUMP = 0x300;
export const NLM_F_REPLACE = 0x100;
export const NLM_F_EXCL = 0x200;
export const NLM_F_CREATE = 0x400;
const NLM_F_DUMP_INTR = 0x10;
const NLA_F_NESTED = 0x8000;
const NLMSGERR_ATTR_MSG = 1;

const HEADER_BYTES = 16;
const ATTRIBUTE_HEADER_BYTES = 4;
const ALIGNMENT = 4;
/** Removes the flags for nesting and byte order. */
const TYPE_MASK = 0x3fff;

/** `body`: the structure and the attributes. */
export function request(
  type: number,
  flags: number,
  sequence: number,
  body: readonly Buffer[],
): Buffer {
  const header = Buffer.alloc(HEADER_BYTES);
  const made = Buffer.concat([header, ...body]);
  writeU32(made, made.length, 0);
  writeU16(made, type, 4);
  writeU16(made, NLM_F_REQUEST | flags, 6);
  writeU32(made, sequence, 8);
  return made;
}

/** An attribute that contains others. */
export function nested(type: number, attributes: readonly Buffer[]): Buffer {
  return attribute(type | NLA_F_NESTED, Buffer.concat(attributes));
}

/** An attribute with padding. */
export function attribute(type: number, payload: Buffer): Buffer {
  const length = ATTRIBUTE_HEADER_BYTES + payload.length;
  const made = Buffer.alloc(aligned(length));
  writeU16(made, length, 0);
  writeU16(made, type, 2);
  payload.copy(made, ATTRIBUTE_HEADER_BYTES);
  return made;
}

/** An attribute with one byte. */
export function u8(type: number, value: number): Buffer {
  return attribute(type, Buffer.from([value]));
}

/** An attribute with a number of two bytes in host byte order. */
export function hostU16(type: number, value: number): Buffer {
  const payload = Buffer.alloc(2);
  writeU16(payload, value, 0);
  return attribute(type, payload);
}

/** An attribute with a number in network byte order. */
export function networkU32(type: number, value: number): Buffer {
  const payload = Buffer.alloc(4);
  payload.writeUInt32BE(value);
  return attribute(type, payload);
}

/** An attribute with a number in host byte order. */
export function hostU32(type: number, value: number): Buffer {
  const payload = Buffer.alloc(4);
  writeU32(payload, value, 0);
  return attribute(type, payload);
}

/** A range of the received bytes: attributes, or the value of one. Values are read in place, without copies. */
export interface Span {
  readonly at: number;
  readonly end: number;
}

/** One message out of a received buffer. */
export interface Message {
  readonly type: number;
  readonly sequence: number;
  /** In an event: the port ID of the socket whose request has caused it, or 0. */
  readonly port: number;
  /** Whether it ends a list, as the last part or as an error. */
  readonly isLast: boolean;
  /** Whether the list changed while it was read, so that parts may be missing. */
  readonly isInterrupted: boolean;
  /** Where its header begins. */
  readonly start: number;
  /** The structure and the attributes. */
  readonly body: Span;
}

/** The complete messages in the buffer. */
export function* messagesIn(bytes: Buffer): Generator<Message> {
  for (let at = 0; at + HEADER_BYTES <= bytes.length;) {
    const end = at + readU32(bytes, at);
    if (end < at + HEADER_BYTES || end > bytes.length) return;
    const type = readU16(bytes, at + 4);
    yield {
      type,
      sequence: readU32(bytes, at + 8),
      port: readU32(bytes, at + 12),
      isLast: type === NLMSG_DONE || type === NLMSG_ERROR,
      isInterrupted: (readU16(bytes, at + 6) & NLM_F_DUMP_INTR) !== 0,
      start: at,
      body: { at: at + HEADER_BYTES, end },
    };
    at = aligned(end);
  }
}

/** 0 for success, or the errno for the message with this sequence number. Undefined for other answers. */
export function errnoOf(answer: Buffer, sequence: number): number | undefined {
  if (answer.length < HEADER_BYTES + 4 || readU16(answer, 4) !== NLMSG_ERROR) return undefined;
  if (readU32(answer, 8) !== sequence) return undefined;
  return -(readU32(answer, HEADER_BYTES) | 0);
}

export interface Acknowledgement {
  /** 0 for success. */
  readonly errno: number;
  /** The kernel's words for an error, if it has any. */
  readonly reason: string | undefined;
}

/** The same with the reason, for a socket with the options NETLINK_CAP_ACK and NETLINK_EXT_ACK. */
export function acknowledgementOf(answer: Buffer, sequence: number): Acknowledgement | undefined {
  const errno = errnoOf(answer, sequence);
  if (errno === undefined) return undefined;
  // The errno and the request's header come first.
  const attributes = { at: HEADER_BYTES + 4 + HEADER_BYTES, end: answer.length };
  const text = find(answer, attributes, NLMSGERR_ATTR_MSG);
  return { errno, reason: text && answer.toString("utf8", text.at, text.end - 1) };
}

/** The value of the first attribute of this type. Without a generator, because it is called for each field of a list. */
export function find(bytes: Buffer, within: Span | undefined, type: number): Span | undefined {
  if (within === undefined) return undefined;
  for (let at = within.at; at + ATTRIBUTE_HEADER_BYTES <= within.end;) {
    const end = at + readU16(bytes, at);
    if (end < at + ATTRIBUTE_HEADER_BYTES || end > within.end) return undefined;
    if ((readU16(bytes, at + 2) & TYPE_MASK) === type) {
      return { at: at + ATTRIBUTE_HEADER_BYTES, end };
    }
    at = aligned(end);
  }
  return undefined;
}

/** All attributes, with their types. */
export function* attributesIn(
  bytes: Buffer,
  within: Span | undefined,
): Generator<{ readonly type: number; readonly value: Span }> {
  if (within === undefined) return;
  for (let at = within.at; at + ATTRIBUTE_HEADER_BYTES <= within.end;) {
    const end = at + readU16(bytes, at);
    if (end < at + ATTRIBUTE_HEADER_BYTES || end > within.end) return;
    const type = readU16(bytes, at + 2) & TYPE_MASK;
    yield { type, value: { at: at + ATTRIBUTE_HEADER_BYTES, end } };
    at = aligned(end);
  }
}

/** A number in network byte order. 0 if it is missing. Above 2^53 it is rounded. */
export function uintOf(bytes: Buffer, span: Span | undefined): number {
  let value = 0;
  for (let at = span?.at ?? 0; at < (span?.end ?? 0); at++) value = value * 256 + (bytes[at] ?? 0);
  return value;
}

/** Where the next message or attribute begins. */
export function aligned(at: number): number {
  return Math.ceil(at / ALIGNMENT) * ALIGNMENT;
}
