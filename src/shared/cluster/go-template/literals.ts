/** Constants of Go's syntax. */
import { TemplateError } from "./values.ts";

const ESCAPES: Readonly<Record<string, string>> = {
  a: "\u0007",
  b: "\b",
  f: "\f",
  n: "\n",
  r: "\r",
  t: "\t",
  v: "\v",
  "\\": "\\",
};
const ESCAPE =
  /\\(?:([0-7]{3})|x([0-9a-fA-F]{2})|u([0-9a-fA-F]{4})|U([0-9a-fA-F]{8})|([^]))|[^\\]+/g;
const INT64_MAX = 2n ** 63n - 1n;
const INTEGER = /^[+-]?(?:0[xX]_?[0-9a-fA-F]+|0[oO]_?[0-7]+|0[bB]_?[01]+|0[0-7]*|[1-9][0-9]*)$/;
const FLOAT = /^[+-]?(?:[0-9]+(?:\.[0-9]*)?|\.[0-9]+)(?:[eE][+-]?[0-9]+)?$/;

/** The text between quotes, its escapes resolved. */
export function unquote(quoted: string): string {
  const [quote = ""] = quoted;
  const inner = quoted.slice(1, -1);
  if (quote === "`") return inner.replaceAll("\r", "");
  // Escapes may name single bytes of a character.
  const parts = [...inner.matchAll(ESCAPE)].map((match) => bytesOf(match, quote));
  return Buffer.concat(parts).toString("utf8");
}

function bytesOf([text, octal, hex, short, long, single]: RegExpExecArray, quote: string): Buffer {
  const byte = octal === undefined ? hex && Number.parseInt(hex, 16) : Number.parseInt(octal, 8);
  if (typeof byte === "number" && byte <= 0xff) return Buffer.from([byte]);
  const code = Number.parseInt(short ?? long ?? "", 16);
  if (code <= 0x10ffff && (code < 0xd800 || code > 0xdfff)) {
    return Buffer.from(String.fromCodePoint(code));
  }
  if (!text.startsWith("\\")) return Buffer.from(text);
  const character = single === quote ? quote : ESCAPES[single ?? ""];
  if (character === undefined) throw new TemplateError("invalid syntax");
  return Buffer.from(character);
}

/** The character of 'x' as its number. */
export function parseCharacter(quoted: string): bigint {
  const text = unquote(quoted);
  const code = text.codePointAt(0);
  if (code === undefined) throw new TemplateError("invalid syntax");
  if (String.fromCodePoint(code) !== text) {
    throw new TemplateError(`malformed character constant: ${quoted}`);
  }
  return BigInt(code);
}

/** An integer as a bigint, any other number as a number. */
export function parseNumber(text: string): bigint | number {
  if (text.endsWith("i")) throw new TemplateError("complex numbers are not supported by Weft");
  const plain = /\d_\d/.test(text)
    ? text.replaceAll(/(?<=[0-9a-fA-F])_(?=[0-9a-fA-F])/g, "")
    : text;
  if (INTEGER.test(plain)) {
    const value = integerOf(plain);
    if (value > 2n ** 64n - 1n || value < -INT64_MAX - 1n) throw overflow(text);
    return value;
  }
  if (!FLOAT.test(plain)) {
    throw new TemplateError(`illegal number syntax: ${JSON.stringify(text)}`);
  }
  if (!/[.eE]/.test(plain)) throw overflow(text);
  return Number(plain);
}

/** Whether an int has room for the value. */
export function isInt(value: bigint): boolean {
  return value <= INT64_MAX && value >= -INT64_MAX - 1n;
}

function integerOf(text: string): bigint {
  const digits = text.replace(/^[+-]/, "").replace("_", "");
  const value = BigInt(/^0[0-7]+$/.test(digits) ? `0o${digits.slice(1)}` : digits);
  return text.startsWith("-") ? -value : value;
}

function overflow(text: string): TemplateError {
  return new TemplateError(`integer overflow: ${JSON.stringify(text)}`);
}
