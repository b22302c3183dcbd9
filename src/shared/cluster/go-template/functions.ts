/** The functions that every template has, and `join` of SwarmKit's. */
import { formatPrinted, formatValue, sprint, sprintf } from "./format.ts";
import { isMap, isStruct, isTrue, quoting, TemplateError, typeName, type Value } from "./values.ts";

export interface TemplateFunction {
  /** Types of its parameters; a variadic function takes the last one any number of times. */
  readonly takes: readonly ("any" | "string")[];
  readonly isVariadic?: true;
  /** Throws a TemplateError with the reason. */
  readonly run: (...values: Value[]) => Value;
}

export type Functions = Readonly<Record<string, TemplateFunction>>;

const ANY = ["any"] as const;
const TWO = ["any", "any"] as const;

/** `and` and `or` are not called: the evaluator stops at the value that decides. */
export const BUILTINS: Functions = {
  and: { takes: TWO, isVariadic: true, run: (...values) => values.at(-1) },
  or: { takes: TWO, isVariadic: true, run: (...values) => values.at(-1) },
  not: { takes: ANY, run: (value) => !isTrue(value) },
  len: { takes: ANY, run: lengthOf },
  index: { takes: TWO, isVariadic: true, run: (value, ...indexes) => indexes.reduce(at, value) },
  slice: { takes: TWO, isVariadic: true, run: slice },
  /** No value here is a function, so the evaluator refuses each call. */
  call: { takes: TWO, isVariadic: true, run: () => undefined },
  print: { takes: ANY, isVariadic: true, run: (...values) => sprint(values) },
  println: {
    takes: ANY,
    isVariadic: true,
    run: (...values) => `${values.map(formatValue).join(" ")}\n`,
  },
  printf: {
    takes: ["string", "any"],
    isVariadic: true,
    run: (format, ...values) => sprintf(formatValue(format), values),
  },
  html: { takes: ANY, isVariadic: true, run: (...values) => escapeHTML(printed(values)) },
  js: { takes: ANY, isVariadic: true, run: (...values) => escapeJS(printed(values)) },
  urlquery: { takes: ANY, isVariadic: true, run: (...values) => escapeQuery(printed(values)) },
  eq: { takes: TWO, isVariadic: true, run: equals },
  ne: { takes: TWO, run: (a, b) => !equals(a, b) },
  lt: { takes: TWO, run: (a, b) => compare(a, b) < 0 },
  le: { takes: TWO, run: (a, b) => compare(a, b) <= 0 },
  gt: { takes: TWO, run: (a, b) => compare(a, b) > 0 },
  ge: { takes: TWO, run: (a, b) => compare(a, b) >= 0 },
  join: {
    takes: ["string"],
    isVariadic: true,
    run: (separator, ...texts) => {
      // Go's text for the missing separator is that of its runtime.
      if (separator === undefined) {
        throw new TemplateError("runtime error: slice bounds out of range [1:0]");
      }
      return texts.map(formatValue).join(formatValue(separator));
    },
  },
};

/** These functions follow a pointer. */
function itemType(value: Value): string {
  return typeName(value).replace(/^\*/, "");
}

function lengthOf(value: Value): bigint {
  if (typeof value === "string") return BigInt(Buffer.byteLength(value));
  if (isMap(value)) return BigInt(value.size);
  if (value !== undefined) throw new TemplateError(`len of type ${itemType(value)}`);
  throw new TemplateError("reflect: call of reflect.Value.Type on zero Value");
}

function at(value: Value, index: Value): Value {
  if (value === undefined) throw new TemplateError("index of untyped nil");
  if (isMap(value)) {
    if (typeof index === "string") return value.get(index) ?? "";
    if (index === undefined) throw new TemplateError("value is nil; should be of type string");
    throw new TemplateError(`value has type ${typeName(index)}; should be string`);
  }
  if (typeof value !== "string")
    throw new TemplateError(`can't index item of type ${itemType(value)}`);
  const bytes = Buffer.from(value);
  const position = positionOf(index, bytes.length);
  const byte = bytes[position];
  if (byte === undefined) throw new TemplateError("reflect: string index out of range");
  return BigInt(byte);
}

function slice(value: Value, ...indexes: Value[]): Value {
  if (value === undefined) throw new TemplateError("slice of untyped nil");
  if (indexes.length > 3) throw new TemplateError(`too many slice indexes: ${indexes.length}`);
  if (typeof value !== "string")
    throw new TemplateError(`can't slice item of type ${itemType(value)}`);
  if (indexes.length === 3) throw new TemplateError("cannot 3-index slice a string");
  const bytes = Buffer.from(value);
  const [from = 0, to = bytes.length] = indexes.map((index) => positionOf(index, bytes.length));
  if (from > to) throw quoting`invalid slice index: ${from} > ${to}`;
  return bytes.subarray(from, to).toString("utf8");
}

function positionOf(index: Value, max: number): number {
  if (typeof index !== "bigint") {
    const type = index === undefined ? "nil" : `type ${typeName(index)}`;
    throw new TemplateError(`cannot index slice/array with ${type}`);
  }
  if (index < 0n || index > BigInt(max)) throw quoting`index out of range: ${index}`;
  return Number(index);
}

/** Whether the first value is one of the others. */
function equals(value: Value, ...others: Value[]): boolean {
  if (others.length === 0) throw new TemplateError("missing argument for comparison");
  return others.some((other) => {
    if (value === undefined || other === undefined) return value === other;
    if (isMap(value) && isMap(other)) {
      throw quoting`non-comparable type ${formatValue(value)}: map[string]string`;
    }
    const isOfOneKind = typeof value === typeof other && isMap(value) === isMap(other);
    if (isOfOneKind) return value === other;
    throw incompatible(value, other);
  });
}

function compare(a: Value, b: Value): number {
  for (const value of [a, b]) {
    if (value === undefined || isMap(value) || isStruct(value)) throw badComparison();
  }
  if (typeof a !== typeof b) throw incompatible(a, b);
  if (typeof a === "boolean") throw badComparison();
  if (typeof a === "string") return Buffer.compare(Buffer.from(a), Buffer.from(formatValue(b)));
  if (a === b) return 0;
  return (a as bigint) < (b as bigint) ? -1 : 1;
}

function badComparison(): TemplateError {
  return new TemplateError("invalid type for comparison");
}

function incompatible(a: Value, b: Value): TemplateError {
  return new TemplateError(`incompatible types for comparison: ${typeName(a)} and ${typeName(b)}`);
}

function printed(values: readonly Value[]): string {
  return sprint(values, formatPrinted);
}

const HTML: Readonly<Record<string, string>> = {
  "\0": "\ufffd",
  '"': "&#34;",
  "'": "&#39;",
  "&": "&amp;",
  "<": "&lt;",
  ">": "&gt;",
};

function escapeHTML(text: string): string {
  return text.replaceAll(/[\0"'&<>]/g, (character) => HTML[character] ?? character);
}

function escapeJS(text: string): string {
  return text.replaceAll(/[\\'"]|[<>&=\p{C}]|[^\P{Z} ]/gu, (character) => {
    if (/[\\'"]/.test(character)) return `\\${character}`;
    return `\\u${(character.codePointAt(0) ?? 0).toString(16).toUpperCase().padStart(4, "0")}`;
  });
}

function escapeQuery(text: string): string {
  return encodeURIComponent(text.toWellFormed())
    .replaceAll("%20", "+")
    .replaceAll(
      /[!'()*]/g,
      (character) => `%${character.charCodeAt(0).toString(16).toUpperCase()}`,
    );
}
