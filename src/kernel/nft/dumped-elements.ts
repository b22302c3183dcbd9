/**
 * Decodes the elements of a set as the kernel lists them (linux/netfilter/nf_tables.h). libnftables needs twenty times the
 * work and memory for them. They stay in the kernel's form, and become text on use.
 */
import { addressOfBytes } from "../../base/net/ip-address.ts";
import { aligned, find, messagesIn, type Span } from "../netlink/message.ts";
import { TRANSPORT_PROTOCOLS } from "../system/sockets.ts";
import {
  NFTA_DATA_VALUE,
  NFTA_DATA_VERDICT,
  NFTA_LIST_ELEM,
  NFTA_SET_ELEM_DATA,
  NFTA_SET_ELEM_KEY,
  NFTA_SET_ELEM_KEY_END,
  NFTA_SET_ELEM_LIST_ELEMENTS,
  NFTA_VERDICT_CHAIN,
} from "./nfnetlink.ts";

/** struct nfgenmsg. */
const GENERIC_BYTES = 4;

/** How the kernel has a part of a key or value. Each part begins at a multiple of four bytes. */
export interface Part {
  readonly bytes: number;
  readonly text: (bytes: Buffer, at: number) => string;
}

export const protocol: Part = {
  bytes: 1,
  text: (bytes, at) => TRANSPORT_PROTOCOLS[bytes[at] ?? 0] ?? `${bytes[at]}`,
};
export const port: Part = { bytes: 2, text: (bytes, at) => `${bytes.readUInt16BE(at)}` };
export const ipv4: Part = {
  bytes: 4,
  text: (bytes, at) => `${bytes[at]}.${bytes[at + 1]}.${bytes[at + 2]}.${bytes[at + 3]}`,
};
export const ipv6: Part = {
  bytes: 16,
  text: (bytes, at) => addressOfBytes(bytes.subarray(at, at + 16)) ?? "",
};

export interface Layout {
  readonly key: readonly Part[];
  /** A chain's name when absent. */
  readonly value?: readonly Part[];
}

/** Values by key, in the spelling of `decode.ts`. */
export class DumpedElements implements ReadonlyMap<string, string> {
  readonly #layout: Layout;
  readonly #parts: readonly Buffer[];
  #size: number | undefined;
  #map: ReadonlyMap<string, string> | undefined;

  /** `parts`: the kernel's answers. */
  constructor(layout: Layout, parts: readonly Buffer[]) {
    this.#layout = layout;
    this.#parts = parts;
  }

  get size(): number {
    return (this.#size ??= this.#parts.reduce((sum, part) => sum + countOf(part), 0));
  }

  /** Keeps nothing in memory. */
  *entries(): MapIterator<[string, string]> {
    for (const part of this.#parts) {
      for (const element of elementsIn(part)) yield decodeElement(part, element, this.#layout);
    }
  }

  *keys(): MapIterator<string> {
    for (const [key] of this.entries()) yield key;
  }

  *values(): MapIterator<string> {
    for (const [, value] of this.entries()) yield value;
  }

  get(key: string): string | undefined {
    return this.#all.get(key);
  }

  has(key: string): boolean {
    return this.#all.has(key);
  }

  forEach(call: (value: string, key: string, map: ReadonlyMap<string, string>) => void): void {
    for (const [key, value] of this.entries()) call(value, key, this);
  }

  [Symbol.iterator](): MapIterator<[string, string]> {
    return this.entries();
  }

  get #all(): ReadonlyMap<string, string> {
    return (this.#map ??= new Map(this.entries()));
  }
}

function countOf(part: Buffer): number {
  let count = 0;
  for (const _element of elementsIn(part)) count += 1;
  return count;
}

function* elementsIn(part: Buffer): Generator<Span> {
  for (const { isLast, body } of messagesIn(part)) {
    if (isLast) return;
    const attributes = { at: body.at + GENERIC_BYTES, end: body.end };
    const list = find(part, attributes, NFTA_SET_ELEM_LIST_ELEMENTS);
    for (let left = list; left !== undefined;) {
      const element = find(part, left, NFTA_LIST_ELEM);
      if (element === undefined) break;
      yield element;
      left = { at: aligned(element.end), end: left.end };
    }
  }
}

function decodeElement(part: Buffer, element: Span, { key, value }: Layout): [string, string] {
  const data = find(part, element, NFTA_SET_ELEM_DATA);
  const [first, last] = [NFTA_SET_ELEM_KEY, NFTA_SET_ELEM_KEY_END].map((type) =>
    find(part, find(part, element, type), NFTA_DATA_VALUE),
  );
  const keyText = textOf(part, first, key, last);
  if (data === undefined) return [keyText, ""];
  if (value !== undefined) return [keyText, textOf(part, find(part, data, NFTA_DATA_VALUE), value)];
  const chain = find(part, find(part, data, NFTA_DATA_VERDICT), NFTA_VERDICT_CHAIN);
  return [
    keyText,
    chain === undefined ? "" : `goto ${part.toString("latin1", chain.at, chain.end - 1)}`,
  ];
}

/** As "/48" for the network between the values at these two offsets. Empty for a single value. */
function prefixLengthOf(part: Buffer, first: number, last: number, { bytes }: Part): string {
  let hostBits = 0;
  for (let at = 0; at < bytes; at++)
    hostBits += 32 - Math.clz32(part.readUInt8(first + at) ^ part.readUInt8(last + at));
  return hostBits === 0 ? "" : `/${bytes * 8 - hostBits}`;
}

/** `last`: the end of an interval that begins with `span`. */
function textOf(part: Buffer, span: Span | undefined, parts: readonly Part[], last?: Span): string {
  const start = span?.at ?? 0;
  let at = start;
  let text = "";
  for (const one of parts) {
    if (text !== "") text += " . ";
    text += one.text(part, at);
    if (last !== undefined) text += prefixLengthOf(part, at, last.at + at - start, one);
    at = aligned(at + one.bytes);
  }
  return text;
}
