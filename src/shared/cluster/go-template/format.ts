/** Values as Go's fmt package prints them. */
import { type GoMap, type GoStruct, isMap, isStruct, typeName, type Value } from "./values.ts";

/** Wider fields are refused in Go as well. */
const WIDTH_MAX = 1_000_000;

/** As `%v`. */
export function formatValue(value: Value): string {
  if (typeof value === "number") return formatFloat(value, "g", undefined);
  if (isMap(value) || isStruct(value)) return composite(value, formatValue);
  return value === undefined ? "<nil>" : String(value);
}

/** Keys of a map are sorted; a pointer to a struct has an ampersand. */
function composite(value: GoMap | GoStruct, format: (part: Value) => string): string {
  if (isStruct(value)) {
    const fields = Object.values(value.fields).map(format).join(" ");
    return `${value.type.startsWith("*") ? "&" : ""}{${fields}}`;
  }
  const entries = [...value].sort(([a], [b]) => (a < b ? -1 : 1));
  return `map[${entries.map(([key, text]) => `${format(key)}:${format(text)}`).join(" ")}]`;
}

/** The text that an action prints. Follows a pointer. */
export function formatPrinted(value: Value): string {
  if (value === undefined) return "<no value>";
  return isStruct(value) ? formatValue(value).replace(/^&/, "") : formatValue(value);
}

/** As `fmt.Sprint`: a space between two values of which neither is a string. */
export function sprint(values: readonly Value[], format = formatValue): string {
  return values
    .map((value, at) => {
      const isApart = at > 0 && typeof value !== "string" && typeof values[at - 1] !== "string";
      return `${isApart ? " " : ""}${format(value)}`;
    })
    .join("");
}

interface Directive {
  readonly flags: string;
  readonly width: number | undefined;
  readonly precision: number | undefined;
  readonly verb: string;
}

const DIRECTIVE = /%([-+# 0]*)(\*|[0-9]*)(?:(\.)(\*|[0-9]*))?(?:\[([0-9]+)\])?([^]?)/gu;

/** As `fmt.Sprintf`. */
export function sprintf(format: string, values: readonly Value[]): string {
  let next = 0;
  let isReordered = false;
  const take = () => values[next++];
  const text = format.replaceAll(
    DIRECTIVE,
    (_, flags: string, width: string, point: string, digits = "", index = "", verb = "") => {
      const starWidth = width === "*" ? Number(take()) : undefined;
      const wanted = starWidth ?? (width === "" ? undefined : Number(width));
      const precision = digits === "*" ? Number(take()) : Number(digits);
      if (verb === "") return "%!(NOVERB)";
      if (verb === "%") return "%";
      if ((wanted ?? 0) > WIDTH_MAX) return "%!(BADWIDTH)";
      if (precision > WIDTH_MAX) return "%!(BADPREC)";
      if (index !== "") {
        isReordered = true;
        next = Number(index) - 1;
        if (next < 0 || next >= values.length) return `%!${verb}(BADINDEX)`;
      }
      if (next >= values.length) return `%!${verb}(MISSING)`;
      return formatDirective(take(), {
        flags: (wanted ?? 0) < 0 ? `${flags}-` : flags,
        width: wanted === undefined ? undefined : Math.abs(wanted),
        precision: point === undefined ? undefined : precision,
        verb,
      });
    },
  );
  if (isReordered || next >= values.length) return text;
  const extra = values.slice(next).map(described);
  return `${text}%!(EXTRA ${extra.join(", ")})`;
}

function described(value: Value): string {
  return value === undefined ? "<nil>" : `${typeName(value)}=${formatValue(value)}`;
}

function formatDirective(value: Value, directive: Directive): string {
  const { verb, flags } = directive;
  if (verb === "T") return pad(typeName(value), directive);
  // The parts of a map or struct are formatted one by one.
  if (isMap(value) || isStruct(value)) {
    return composite(value, (part) => formatDirective(part, directive));
  }
  const text = textOf(value, directive);
  if (text === undefined) {
    if (value === undefined) return `%!${verb}(<nil>)`;
    return `%!${verb}(${typeName(value)}=${formatDirective(value, { ...directive, verb: "v" })})`;
  }
  const isNumber = typeof value === "bigint" || typeof value === "number";
  return pad(text, directive, isNumber && flags.includes("0") && !flags.includes("-"));
}

/** Undefined where the verb does not fit the value. */
function textOf(value: Value, directive: Directive): string | undefined {
  const { verb } = directive;
  if (value === undefined) return verb === "v" ? "<nil>" : undefined;
  if (typeof value === "string") return stringText(value, directive);
  if (typeof value === "bigint") return integerText(value, directive);
  if (typeof value === "number") return floatText(value, directive);
  return ["v", "t"].includes(verb) ? formatValue(value) : undefined;
}

function stringText(value: string, { verb, precision, flags }: Directive): string | undefined {
  const text = precision === undefined ? value : Array.from(value).slice(0, precision).join("");
  switch (verb) {
    case "v":
    case "s":
      return text;
    case "q":
      return flags.includes("#") && !text.includes("`") ? `\`${text}\`` : quote(text);
    case "x":
    case "X": {
      const hex = Buffer.from(text).toString("hex");
      return verb === "x" ? hex : hex.toUpperCase();
    }
    default:
      return undefined;
  }
}

const BASES: Readonly<Record<string, readonly [radix: number, prefix: string]>> = {
  v: [10, ""],
  d: [10, ""],
  b: [2, "0b"],
  o: [8, "0"],
  O: [8, "0o"],
  x: [16, "0x"],
  X: [16, "0X"],
};

function integerText(value: bigint, directive: Directive): string | undefined {
  const { verb, flags, precision = 0 } = directive;
  if (verb === "c") return characterOf(value);
  if (verb === "q") return quote(characterOf(value), "'");
  if (verb === "U") {
    return `U+${BigInt.asUintN(64, value).toString(16).toUpperCase().padStart(4, "0")}`;
  }
  const [radix, prefix] = BASES[verb] ?? [0, ""];
  if (radix === 0) return undefined;
  const digits = (value < 0n ? -value : value).toString(radix).padStart(precision, "0");
  const isPrefixed = verb === "O" || (flags.includes("#") && radix !== 10);
  const sized = `${isPrefixed ? prefix : ""}${verb === "X" ? digits.toUpperCase() : digits}`;
  return `${signOf(value < 0n, flags)}${sized}`;
}

/** Numbers that are no character become U+FFFD, as in Go. */
function characterOf(value: bigint): string {
  const isCharacter = value >= 0n && value <= 0x10_ffffn && (value < 0xd800n || value > 0xdfffn);
  return isCharacter ? String.fromCodePoint(Number(value)) : "\ufffd";
}

function floatText(value: number, { verb, flags, precision }: Directive): string | undefined {
  if (!"vgGeEfF".includes(verb)) return undefined;
  const kind = verb === "v" ? "g" : verb.toLowerCase();
  const text = formatFloat(Math.abs(value), kind, precision);
  const cased = verb === "G" || verb === "E" ? text.toUpperCase() : text;
  return `${signOf(value < 0, flags)}${cased}`;
}

function signOf(isNegative: boolean, flags: string): string {
  if (isNegative) return "-";
  if (flags.includes("+")) return "+";
  return flags.includes(" ") ? " " : "";
}

/** `%e` and `%f` have six digits behind the point by default, `%g` as many as the value needs. */
function formatFloat(value: number, kind: string, precision: number | undefined): string {
  if (!Number.isFinite(value)) return String(value).replace("Infinity", "Inf");
  if (kind === "f") return value.toFixed(Math.min(precision ?? 6, 100));
  if (kind === "e") return withExponent(value.toExponential(Math.min(precision ?? 6, 100)));
  const digits = precision === undefined ? undefined : Math.max(precision, 1) - 1;
  const scientific = value.toExponential(digits === undefined ? undefined : Math.min(digits, 100));
  const [mantissa = "", exponent = "0"] = scientific.split("e");
  const significant = mantissa.includes(".") ? withoutZeros(mantissa) : mantissa;
  const power = Number(exponent);
  const bound = precision === undefined ? 6 : Math.max(precision, 1);
  if (power < -4 || power >= bound) return withExponent(`${significant}e${exponent}`);
  const behindPoint = Math.max(0, significant.replace(/[-.]/g, "").length - 1 - power);
  return Number(`${significant}e${exponent}`).toFixed(behindPoint);
}

/** Without the zeros at the end, and without a point there. */
function withoutZeros(decimal: string): string {
  let end = decimal.length;
  while (decimal[end - 1] === "0") end -= 1;
  return decimal.slice(0, decimal[end - 1] === "." ? end - 1 : end);
}

/** An exponent has two digits at least. */
function withExponent(text: string): string {
  return text.replace(/e([+-])(\d)$/, "e$10$2");
}

function pad(text: string, { width = 0, flags }: Directive, withZeros = false): string {
  const missing = width - Array.from(text).length;
  if (missing <= 0) return text;
  if (flags.includes("-")) return text + " ".repeat(missing);
  if (!withZeros && !flags.includes("0")) return " ".repeat(missing) + text;
  const sign = withZeros ? (/^[-+ ]/.exec(text)?.[0] ?? "") : "";
  return sign + "0".repeat(missing) + text.slice(sign.length);
}

const QUOTED: Readonly<Record<string, string>> = {
  "\u0007": "\\a",
  "\b": "\\b",
  "\f": "\\f",
  "\n": "\\n",
  "\r": "\\r",
  "\t": "\\t",
  "\v": "\\v",
  "\\": "\\\\",
};

/** As `strconv.Quote`, and with `'` as `strconv.QuoteRune`. */
export function quote(text: string, mark: '"' | "'" = '"'): string {
  const quoted = Array.from(text, (character) => {
    if (character === mark) return `\\${mark}`;
    const known = QUOTED[character];
    if (known !== undefined) return known;
    const code = character.codePointAt(0) ?? 0;
    if (code === 0x20 || !/[\p{C}\p{Z}]/u.test(character)) return character;
    if (code < 0x20 || code === 0x7f) return `\\x${code.toString(16).padStart(2, "0")}`;
    return code > 0xffff
      ? `\\U${code.toString(16).padStart(8, "0")}`
      : `\\u${code.toString(16).padStart(4, "0")}`;
  });
  return `${mark}${quoted.join("")}${mark}`;
}
