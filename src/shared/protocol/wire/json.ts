/** Reads JSON from another host by a schema. Unknown fields are left out, because a later version may add some. */
import * as v from "valibot";
import { InvalidParameterError } from "../../../base/errors.ts";
import { plainText } from "../../../base/text/plain-text.ts";
import { PORT_PROTOCOLS } from "../../cluster/objects/ports.ts";

/** A text that is shown to users. */
export const text = v.pipe(v.string(), v.transform(plainText));
export const texts = v.array(text);
export const protocol = v.picklist(PORT_PROTOCOLS);
/** Any object. Valibot's own schemas accept a list as one. */
export const record = v.custom<Record<string, unknown>>(
  (value) => typeof value === "object" && value !== null && !Array.isArray(value),
);

/** An object with any keys. Valibot's `record` would drop a label such as "prototype". */
export function dictionary<Value>(value: v.GenericSchema<unknown, Value>) {
  return v.pipe(
    record,
    v.transform((all): unknown => Object.entries(all)),
    v.array(v.tuple([text, value])),
    v.transform((entries) => Object.fromEntries(entries)),
  );
}

/** Throws an InvalidParameterError that names the invalid field. */
export function decodeJson<Value>(
  schema: v.GenericSchema<unknown, Value>,
  bytes: Uint8Array,
): Value {
  return checked(schema, parseJson(bytes));
}

/** The same for an object of which the schema has only some fields. Returns all of it. */
export function checkJson(schema: v.GenericSchema, bytes: Uint8Array): unknown {
  const value = parseJson(bytes);
  checked(schema, value);
  return value;
}

function parseJson(bytes: Uint8Array): unknown {
  try {
    return JSON.parse(Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength).toString());
  } catch (cause) {
    throw malformed("it is not JSON", cause);
  }
}

function checked<Value>(schema: v.GenericSchema<unknown, Value>, value: unknown): Value {
  const result = v.safeParse(schema, value, { abortEarly: true });
  if (result.success) return result.output;
  throw malformed(v.getDotPath(result.issues[0]) ?? "it is not an object");
}

export function malformed(what: string, cause?: unknown): InvalidParameterError {
  return new InvalidParameterError(`malformed message: ${what}`, { cause });
}
