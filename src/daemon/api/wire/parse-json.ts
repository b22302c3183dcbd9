/** Parses the JSON of a request. */
import { InvalidParameterError } from "../../../base/errors.ts";
import { type Codec, decodeValue } from "../../../shared/cluster/objects/schema.ts";

/** Some errors of `JSON.parse` end with the text around the mistake, which may be part of a secret. */
const QUOTED_TEXT = /(^|, )(\.\.\.)?".*is not valid JSON$/s;

/** Reads one JSON value. Throws an InvalidParameterError with the cause. */
export function parseJson(text: string): unknown {
  if (text.trim() === "") throw new InvalidParameterError("got EOF while reading request body");
  try {
    return JSON.parse(text);
  } catch (error) {
    if (!(error instanceof SyntaxError)) throw error;
    const cause = error.message.replace(QUOTED_TEXT, "") || "Unexpected value";
    throw new InvalidParameterError(`invalid JSON: ${cause}`);
  }
}

/** Decodes a request's body. */
export function decodeText<T>(codec: Codec<T>, text: string): T {
  return decodeValue(codec, parseJson(text));
}
