/**
 * Maps Docker's JSON to the cluster's objects and back. One codec per type defines names, types, defaults and omitted
 * fields, and `Decoded` derives the type from it. Decoding follows Go: names in any case, unknown names ignored, null
 * like absent, and Go's errors for wrong types.
 */

import { isRecord } from "../../../base/data/decode.ts";
import type { Defined } from "../../../base/data/defined.ts";
import { InvalidParameterError } from "../../../base/errors.ts";

/** The position of a value, for errors: the innermost Go struct, and the path of fields. */
export interface At {
  readonly struct: string;
  readonly path: readonly string[];
}

export interface Codec<T> {
  /** Go's name for the type, as its errors print it. */
  readonly goType: string;
  /** The fields of a struct, or of the structs in a list. */
  readonly fields?: readonly Field<unknown>[] | undefined;
  decode(value: unknown, at: At): T;
  encode(value: T): unknown;
}

export type Decoded<Of> = Of extends Codec<infer T> ? T : never;

/**
 * A field of a struct. It is optional if `T` includes undefined. `read` gets undefined for an absent field, and `write`
 * returns undefined to omit it.
 */
export interface Field<T> {
  readonly wire: string;
  readonly fields?: Codec<T>["fields"];
  read(value: unknown, at: At): T;
  write(value: T | undefined): unknown;
}

type Fields = Readonly<Record<string, Field<unknown>>>;
type Values<Of extends Fields> = Defined<{ [Key in keyof Of]: ReturnType<Of[Key]["read"]> }>;
type Flat<T> = { readonly [Key in keyof T]: T[Key] };

const ROOT: At = { struct: "", path: [] };

/** Decodes parsed JSON. */
export function decodeValue<T>(codec: Codec<T>, value: unknown): T {
  return codec.decode(value, ROOT);
}

// ---- Scalars ---------------------------------------------------------------------------------

export const text: Codec<string> = textOf("string");

/** A string whose Go type has its own name. */
export function textOf(goType: string): Codec<string> {
  return scalar(goType, "", (value) => typeof value === "string");
}

export const flag: Codec<boolean> = scalar("bool", false, (value) => typeof value === "boolean");
export const float32: Codec<number> = scalar("float32", 0, (value) => typeof value === "number");
export const uint32 = integer("uint32", 0, 2 ** 32 - 1);
export const uint64 = integer("uint64", 0, Number.MAX_SAFE_INTEGER);
export const int64 = integer("int64", Number.MIN_SAFE_INTEGER, Number.MAX_SAFE_INTEGER);
export const int = integer("int", Number.MIN_SAFE_INTEGER, Number.MAX_SAFE_INTEGER);
/** A duration in nanoseconds. Values above 100 days are rounded, by about a microsecond at most. */
export const duration = roundedInt64("time.Duration");

/** An integer in Go's whole range, rounded. The greatest one would be rounded up to 2^63, which no Go client reads. */
export function roundedInt64(goType: string): Codec<number> {
  const number = integer(goType, -(2 ** 63), 2 ** 63);
  const most = 2 ** 63 - 1_024;
  const inRange = (value: number) => Math.max(-most, Math.min(value, most));
  return { goType, encode: inRange, decode: (value, at) => inRange(number.decode(value, at)) };
}

/**
 * A number of which only changes count. Some clients write the time in nanoseconds. Its lower bits are kept, so that
 * another client can still add 1.
 */
export const counter: Codec<number> = {
  ...uint64,
  decode(value, at) {
    const number = integer("uint64", 0, 2 ** 64).decode(value, at);
    return Number.isSafeInteger(number) ? number : number % 2 ** 52;
  },
};

/**
 * One of several words. An empty word means the first one. `refusal` returns Docker's error for any other. Without
 * `refusal` any other word means the first one too, as in Docker.
 */
export function oneOf<const Word extends string>(
  goType: string,
  words: readonly [Word, ...Word[]],
  refusal?: (word: string) => string,
): Codec<Word> {
  const string = textOf(goType);
  return {
    goType,
    encode: (word) => word,
    decode(value, at) {
      const word = string.decode(value, at);
      if (word === "") return words[0];
      const known = words.find((candidate) => candidate === word.toLowerCase());
      if (known !== undefined) return known;
      if (refusal === undefined) return words[0];
      throw new InvalidParameterError(refusal(word));
    },
  };
}

/** A value with a further condition. `cause` says what a refused value is like, as "it is empty". The error does not quote it. */
export function checked<T>(
  codec: Codec<T>,
  accepts: (value: T) => boolean,
  cause: string,
): Codec<T> {
  return {
    ...codec,
    decode(value, at) {
      const decoded = codec.decode(value, at);
      if (accepts(decoded)) return decoded;
      throw invalid(cause, at);
    },
  };
}

// ---- Composites ------------------------------------------------------------------------------

export function list<T>(item: Codec<T>): Codec<readonly T[]> {
  const goType = `[]${item.goType}`;
  return {
    goType,
    fields: item.fields,
    encode: (values) => values.map((value) => item.encode(value)),
    decode(value, at) {
      if (value === null || value === undefined) return [];
      if (!Array.isArray(value)) throw mismatch(value, goType, at);
      return value.map((entry: unknown) => item.decode(entry, at));
    },
  };
}

/** An object with any keys. They are the user's own, and are never renamed. */
export function dictionary<T>(item: Codec<T>): Codec<Readonly<Record<string, T>>> {
  const goType = `map[string]${item.goType}`;
  return {
    goType,
    encode: (values) => mapValues(values, (value) => item.encode(value)),
    decode(value, at) {
      if (value === null || value === undefined) return {};
      if (!isRecord(value)) throw mismatch(value, goType, at);
      return mapValues(value, (entry) => item.decode(entry, at));
    },
  };
}

export const texts: Codec<readonly string[]> = list(text);
export const labels: Codec<Readonly<Record<string, string>>> = dictionary(text);

/** An object with known fields, in the order in which they are written. */
export function struct<Of extends Fields>(goType: string, fields: Of): Codec<Flat<Values<Of>>> {
  const entries = Object.entries(fields);
  const name = goType.slice(goType.lastIndexOf(".") + 1);
  return {
    goType,
    fields: Object.values(fields),
    encode(value) {
      const source = value as Readonly<Record<string, unknown>>;
      // A plain loop, because lists may have ten thousand tasks.
      const wire: Record<string, unknown> = {};
      for (const [key, field] of entries) {
        const written = field.write(source[key]);
        if (written !== undefined) wire[field.wire] = written;
      }
      return wire;
    },
    decode(value, at) {
      if (value !== null && value !== undefined && !isRecord(value)) {
        throw mismatch(value, goType, at);
      }
      const given = byLowerCase(value ?? {});
      const read = entries.map(([key, field]) => {
        const inner = { struct: name, path: [...at.path, field.wire] };
        return [key, field.read(given.get(field.wire.toLowerCase()), inner)] as const;
      });
      return Object.fromEntries(read.filter(([, entry]) => entry !== undefined)) as Flat<
        Values<Of>
      >;
    },
  };
}

/** A struct for a type that has its own declaration. The compiler demands each of its fields. */
export function structOf<T extends object>(
  goType: string,
  fields: { readonly [Key in keyof Required<T>]: Field<T[Key]> },
): Codec<T> {
  return struct<Fields>(goType, fields) as Codec<T>;
}

/** A struct without fields. Only its presence counts. */
export function marker(goType: string): Codec<Readonly<Record<string, never>>> {
  return struct(goType, {});
}

// ---- Fields ----------------------------------------------------------------------------------

/** A field that always has a value. `fallback` replaces an absent one. */
export function required<T>(wire: string, codec: Codec<T>, fallback: NoInfer<T>): Field<T> {
  return {
    wire,
    fields: codec.fields,
    read: (value, at) => (isAbsent(value) ? fallback : codec.decode(value, at)),
    write: (value) => codec.encode(value ?? fallback),
  };
}

/** A field whose absence is an error. */
export function demanded<T>(wire: string, codec: Codec<T>): Field<T> {
  const field = optional(wire, codec);
  return {
    ...field,
    read(value, at) {
      if (isAbsent(value)) throw invalid("it is missing", at);
      return codec.decode(value, at);
    },
  };
}

/** Like `required`, but `fallback` also replaces 0 and "". */
export function requiredNonZero<T extends number | string>(
  wire: string,
  codec: Codec<T>,
  fallback: NoInfer<T>,
): Field<T> {
  const field = required(wire, codec, fallback);
  return { ...field, read: (value, at) => field.read(value, at) || fallback };
}

/** Like `required`, but an empty value is omitted from the JSON (Go's omitempty). */
export function omittedWhenEmpty<T>(wire: string, codec: Codec<T>, fallback: NoInfer<T>): Field<T> {
  const field = required(wire, codec, fallback);
  return { ...field, write: (value) => nonEmpty(field.write(value)) };
}

/** An optional field. An empty value differs from an absent one (Go's pointers). */
export function optional<T>(wire: string, codec: Codec<T>): Field<T | undefined> {
  return {
    wire,
    fields: codec.fields,
    read: (value, at) => (isAbsent(value) ? undefined : codec.decode(value, at)),
    write: (value) => (value === undefined ? undefined : codec.encode(value)),
  };
}

/** An optional field for which empty means absent. */
export function unlessEmpty<T>(wire: string, codec: Codec<T>): Field<T | undefined> {
  const field = optional(wire, codec);
  return {
    wire,
    fields: codec.fields,
    read: (value, at) => nonEmpty(field.read(value, at)),
    write: (value) => nonEmpty(field.write(value)),
  };
}

/** A field that the object omits at its default value and the JSON always has. */
export function defaulted<T extends string | number | boolean>(
  wire: string,
  codec: Codec<T>,
  standard: NoInfer<T>,
): Field<T | undefined> {
  const field = required(wire, codec, standard);
  return {
    ...field,
    read(value, at) {
      const read = field.read(value, at);
      return read === standard ? undefined : read;
    },
  };
}

/** An optional field of Weft's own. Docker's JSON neither sets nor shows it. */
export function hidden<T>(): Field<T | undefined> {
  return { wire: "", read: () => undefined, write: () => undefined };
}

/** A field that always has an ID, or another text of a narrower type. The text is not checked. */
export function named<T extends string>(wire: string, goType = "string"): Field<T> {
  return required(wire, textOf(goType) as Codec<T>, "" as T);
}

// ---- Helpers ---------------------------------------------------------------------------------

function scalar<T>(goType: string, zero: T, accepts: (value: unknown) => boolean): Codec<T> {
  return {
    goType,
    encode: (value) => value,
    decode(value, at) {
      if (value === null || value === undefined) return zero;
      if (!accepts(value)) throw mismatch(value, goType, at);
      return value as T;
    },
  };
}

function integer(goType: string, min: number, max: number): Codec<number> {
  const number = scalar(goType, 0, (value) => typeof value === "number");
  return {
    ...number,
    decode(value, at) {
      const decoded = number.decode(value, at);
      if (Number.isInteger(decoded) && decoded >= min && decoded <= max) return decoded;
      throw refusal(`number ${decoded}`, goType, at);
    },
  };
}

function mismatch(value: unknown, goType: string, at: At): InvalidParameterError {
  const kind = Array.isArray(value) ? "array" : typeof value;
  return refusal(kind === "boolean" ? "bool" : kind, goType, at);
}

function refusal(what: string, goType: string, at: At): InvalidParameterError {
  const where =
    at.path.length === 0 ? "Go value" : `Go struct field ${at.struct}.${at.path.join(".")}`;
  return new InvalidParameterError(
    `json: cannot unmarshal ${what} into ${where} of type ${goType}`,
  );
}

function invalid(cause: string, { path }: At): InvalidParameterError {
  return new InvalidParameterError(`invalid ${path.join(".") || "request"}: ${cause}`);
}

function byLowerCase(value: object): ReadonlyMap<string, unknown> {
  return new Map(Object.entries(value).map(([key, entry]) => [key.toLowerCase(), entry]));
}

function mapValues<A, B>(
  values: Readonly<Record<string, A>>,
  convert: (value: A) => B,
): Readonly<Record<string, B>> {
  // Object.fromEntries defines its properties, so a user's key "__proto__" is an ordinary key.
  return Object.fromEntries(Object.entries(values).map(([key, value]) => [key, convert(value)]));
}

function isAbsent(value: unknown): boolean {
  return value === undefined || value === null;
}

/** Whether the value is Go's zero value. An empty struct counts as one. */
function isEmpty(value: unknown): boolean {
  if (value === undefined || value === null) return true;
  if (Array.isArray(value)) return value.length === 0;
  if (typeof value === "object") return Object.keys(value).length === 0;
  return value === "" || value === 0 || value === false;
}

function nonEmpty<T>(value: T): T | undefined {
  return isEmpty(value) ? undefined : value;
}
