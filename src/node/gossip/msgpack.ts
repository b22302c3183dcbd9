/**
 * The part of MessagePack that memberlist uses, in its old form: strings and binaries are one type, "raw". A raw
 * is decoded as bytes, and becomes text only in fields that are known to be text. Memory use is limited by the
 * input's length: a count is not trusted before its elements have arrived.
 */
export type Packed =
  | null
  | boolean
  | number
  | bigint
  | Uint8Array
  | readonly Packed[]
  | ReadonlyMap<string, Packed>;

/** Invalid bytes. Callers that read from the network count it and continue. */
export class DecodeError extends Error {
  override readonly name = "DecodeError";
}

/** The bytes end within a value: a packet was truncated, or a stream is incomplete. */
export class ShortInput extends DecodeError {}

/** No valid message nests deeper. The limit protects the stack. */
const DEPTH_MAX = 8;

/** Reads consecutive values from bytes. */
export class PackedReader {
  readonly #bytes: Buffer;
  offset: number;

  constructor(bytes: Uint8Array, offset = 0) {
    this.#bytes = bufferOf(bytes);
    this.offset = offset;
  }

  get left(): number {
    return this.#bytes.length - this.offset;
  }

  /** The next `length` bytes, as a view. */
  take(length: number): Buffer {
    if (length > this.left) throw new ShortInput(`${length - this.left} bytes are missing`);
    this.offset += length;
    return this.#bytes.subarray(this.offset - length, this.offset);
  }

  /** An unsigned big-endian integer of 1 to 6 bytes. */
  uint(length: number): number {
    if (length > this.left) throw new ShortInput(`${length - this.left} bytes are missing`);
    let value = 0;
    for (let count = 0; count < length; count++) {
      value = value * 256 + (this.#bytes[this.offset++] ?? 0);
    }
    return value;
  }

  value(depth = 0): Packed {
    if (depth > DEPTH_MAX) throw new DecodeError("nested too deeply");
    const head = this.uint(1);
    if (head < 0x80) return head;
    if (head < 0x90) return this.#map(head & 0x0f, depth);
    if (head < 0xa0) return this.#array(head & 0x0f, depth);
    if (head < 0xc0) return this.take(head & 0x1f);
    if (head >= 0xe0) return head - 0x100;
    return this.#wide(head, depth);
  }

  #wide(head: number, depth: number): Packed {
    switch (head) {
      case 0xc0:
        return null;
      case 0xc2:
        return false;
      case 0xc3:
        return true;
      case 0xc4:
      case 0xd9:
        return this.take(this.uint(1));
      case 0xc5:
      case 0xda:
        return this.take(this.uint(2));
      case 0xc6:
      case 0xdb:
        return this.take(this.uint(4));
      case 0xca:
        return this.take(4).readFloatBE();
      case 0xcb:
        return this.take(8).readDoubleBE();
      case 0xcc:
        return this.uint(1);
      case 0xcd:
        return this.uint(2);
      case 0xce:
        return this.uint(4);
      case 0xcf:
        return narrow(this.take(8).readBigUInt64BE());
      case 0xd0:
        return this.take(1).readInt8();
      case 0xd1:
        return this.take(2).readInt16BE();
      case 0xd2:
        return this.take(4).readInt32BE();
      case 0xd3:
        return narrow(this.take(8).readBigInt64BE());
      case 0xdc:
        return this.#array(this.uint(2), depth);
      case 0xdd:
        return this.#array(this.uint(4), depth);
      case 0xde:
        return this.#map(this.uint(2), depth);
      case 0xdf:
        return this.#map(this.uint(4), depth);
      default:
        throw new DecodeError(`no value begins with byte 0x${head.toString(16)}`);
    }
  }

  #array(length: number, depth: number): Packed[] {
    this.#expect(length);
    return Array.from({ length }, () => this.value(depth + 1));
  }

  #map(length: number, depth: number): Map<string, Packed> {
    this.#expect(length * 2);
    const map = new Map<string, Packed>();
    for (let index = 0; index < length; index++) {
      const key = this.value(depth + 1);
      if (!(key instanceof Uint8Array)) throw new DecodeError("a map's key is not a string");
      map.set(bufferOf(key).toString("utf8"), this.value(depth + 1));
    }
    return map;
  }

  /** Each element takes at least a byte. A larger count is wrong, or the input is incomplete. */
  #expect(elements: number): void {
    if (elements > this.left) throw new ShortInput(`${elements - this.left} bytes are missing`);
  }
}

/** The same bytes. */
export function bufferOf(bytes: Uint8Array): Buffer {
  return Buffer.isBuffer(bytes)
    ? bytes
    : Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength);
}

/** Encodes a value as memberlist does: the shortest integers, one type of raws, keys in the given order. */
export function pack(value: Packed | string): Buffer {
  const writer = new PackedWriter();
  writer.value(value);
  return writer.bytes();
}

/** Encodes a map of these fields, sorted by name as memberlist does. `type`: a byte before them. */
export function packFields(
  fields: Readonly<Record<string, Packed | string | undefined>>,
  type?: number,
): Buffer {
  const writer = new PackedWriter();
  if (type !== undefined) writer.byte(type);
  const names = Object.keys(fields)
    .filter((name) => fields[name] !== undefined)
    .sort();
  writer.head(names.length, 0x80, 15, 0xde);
  for (const name of names) {
    writer.value(name);
    writer.value(fields[name] ?? null);
  }
  return writer.bytes();
}

/** Enough for most messages. */
const WRITER_BYTES = 256;
const NUMBER_BYTES_MAX = 9;

/** Writes consecutive values. Idle nodes encode several messages a second, so it makes no objects for the parts. */
class PackedWriter {
  #bytes = Buffer.allocUnsafe(WRITER_BYTES);
  #length = 0;

  /** Everything so far. */
  bytes(): Buffer {
    return this.#bytes.subarray(0, this.#length);
  }

  byte(byte: number): void {
    this.#reserve(1);
    this.#bytes[this.#length++] = byte;
  }

  value(value: Packed | string): void {
    if (value === null) this.byte(0xc0);
    else if (typeof value === "boolean") this.byte(value ? 0xc3 : 0xc2);
    else if (typeof value === "number") this.#number(value);
    else if (typeof value === "bigint") this.#big(value);
    else if (typeof value === "string") this.#text(value);
    else if (value instanceof Uint8Array) {
      this.head(value.length, 0xa0, 31, 0xda);
      this.#reserve(value.length);
      this.#bytes.set(value, this.#length);
      this.#length += value.length;
    } else if (value instanceof Map) {
      this.head(value.size, 0x80, 15, 0xde);
      for (const [key, each] of value as ReadonlyMap<string, Packed>) {
        this.value(key);
        this.value(each);
      }
    } else {
      const list = value as readonly Packed[];
      this.head(list.length, 0x90, 15, 0xdc);
      for (const each of list) this.value(each);
    }
  }

  /** Writes a length: in one byte if it fits, else with 16 bits after `wide`, or 32 bits after the next type byte. */
  head(length: number, fixed: number, fixedMax: number, wide: number): void {
    if (length <= fixedMax) this.byte(fixed | length);
    else if (length <= 0xffff) this.#uint(wide, length, 2);
    else this.#uint(wide + 1, length, 4);
  }

  #text(text: string): void {
    const length = Buffer.byteLength(text, "utf8");
    this.head(length, 0xa0, 31, 0xda);
    this.#reserve(length);
    this.#length += this.#bytes.write(text, this.#length, "utf8");
  }

  #number(value: number): void {
    if (!Number.isInteger(value)) {
      this.byte(0xcb);
      this.#reserve(NUMBER_BYTES_MAX);
      this.#length = this.#bytes.writeDoubleBE(value, this.#length);
    } else if (value >= 0 && value < 0x80) this.byte(value);
    else if (value < 0 && value >= -0x20) this.byte(value + 0x100);
    else if (value < 0 || value > 0xffff_ffff) this.#big(BigInt(value));
    else if (value <= 0xff) this.#uint(0xcc, value, 1);
    else if (value <= 0xffff) this.#uint(0xcd, value, 2);
    else this.#uint(0xce, value, 4);
  }

  #uint(type: number, value: number, length: number): void {
    this.byte(type);
    this.#reserve(length);
    this.#length = this.#bytes.writeUIntBE(value, this.#length, length);
  }

  #big(value: bigint): void {
    this.byte(value < 0n ? 0xd3 : 0xcf);
    this.#reserve(NUMBER_BYTES_MAX);
    this.#length =
      value < 0n
        ? this.#bytes.writeBigInt64BE(value, this.#length)
        : this.#bytes.writeBigUInt64BE(value, this.#length);
  }

  #reserve(length: number): void {
    const needed = this.#length + length;
    if (needed <= this.#bytes.length) return;
    const larger = Buffer.allocUnsafe(Math.max(needed, this.#bytes.length * 2));
    this.#bytes.copy(larger, 0, 0, this.#length);
    this.#bytes = larger;
  }
}

/** Returns a number where it is exact, because bigints do not compare equal to numbers. */
function narrow(value: bigint): number | bigint {
  const number = Number(value);
  return Number.isSafeInteger(number) ? number : value;
}
