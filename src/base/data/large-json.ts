/** Reads and writes JSON that is longer than the longest string, which has 512 MB. */

/** Longer JSON is split into its members. */
export const WHOLE_BYTES_MAX = 64 * 1024 * 1024;
const [QUOTE = 0, BACKSLASH, COMMA, COLON, ...BRACKETS] = Buffer.from('"\\,:[]{}');
const [OPEN_LIST, CLOSE_LIST, OPEN_OBJECT, CLOSE_OBJECT] = BRACKETS;
const SPACES = new Set<number | undefined>(Buffer.from(" \t\r\n"));

/** As JSON.parse, for UTF-8. */
export function parseLargeJson(json: Buffer, wholeBytesMax = WHOLE_BYTES_MAX): unknown {
  const bytes = trimmed(json);
  const isList = bytes[0] === OPEN_LIST && bytes.at(-1) === CLOSE_LIST;
  const isObject = bytes[0] === OPEN_OBJECT && bytes.at(-1) === CLOSE_OBJECT;
  if (bytes.length <= wholeBytesMax || !(isList || isObject)) return JSON.parse(bytes.toString());
  const content = trimmed(bytes.subarray(1, -1));
  const members = content.length === 0 ? [] : split(content, COMMA);
  const parse = (part: Buffer) => parseLargeJson(part, wholeBytesMax);
  if (isList) return members.map(parse);
  return Object.fromEntries(
    members.map((member) => {
      const [name, ...values] = split(member, COLON).map(parse);
      if (typeof name === "string" && values.length === 1) return [name, values[0]];
      throw new SyntaxError("a member of an object is not a name and a value");
    }),
  );
}

/** The JSON of an object, in one part for each item of its lists. No value may be undefined. */
export function* jsonInParts(object: Readonly<Record<string, unknown>>): Generator<string> {
  yield "{";
  for (const [at, [name, value]] of Object.entries(object).entries()) {
    yield `${at === 0 ? "" : ","}${JSON.stringify(name)}:`;
    if (Array.isArray(value)) {
      yield "[";
      for (const [index, item] of value.entries())
        yield `${index === 0 ? "" : ","}${JSON.stringify(item)}`;
      yield "]";
    } else yield JSON.stringify(value);
  }
  yield "}";
}

/** Splits at the separators outside of strings and brackets. JSON.parse finds the errors in the parts. */
function split(bytes: Buffer, separator: number | undefined): Buffer[] {
  const parts: Buffer[] = [];
  let [start, depth, isInString] = [0, 0, false];
  for (let at = 0; at < bytes.length; at++) {
    const byte = bytes[at];
    if (byte === QUOTE) isInString = !isInString;
    else if (isInString) at += byte === BACKSLASH ? 1 : 0;
    else if (byte === OPEN_LIST || byte === OPEN_OBJECT) depth += 1;
    else if (byte === CLOSE_LIST || byte === CLOSE_OBJECT) depth -= 1;
    else if (byte === separator && depth === 0) {
      parts.push(bytes.subarray(start, at));
      start = at + 1;
    }
  }
  return [...parts, bytes.subarray(start)];
}

function trimmed(bytes: Buffer): Buffer {
  const start = bytes.findIndex((byte) => !SPACES.has(byte));
  return bytes.subarray(start, bytes.findLastIndex((byte) => !SPACES.has(byte)) + 1);
}
