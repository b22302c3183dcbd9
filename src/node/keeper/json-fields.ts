/**
 * The fields of the keeper's JSON: its files, the daemon's calls and the Engine's. Unknown fields are left out. Each
 * schema's message continues a sentence that begins with the field's name.
 */
import { isIPv4, isIPv6 } from "node:net";
import * as v from "valibot";
import { isRecord, type Json } from "../../base/data/decode.ts";
import { defined } from "../../base/data/defined.ts";
import { InvalidParameterError, messageOf } from "../../base/errors.ts";

/** Throws an InvalidParameterError that names the invalid field, or `what` if that is the whole value. */
export function decode<Value>(
  schema: v.GenericSchema<unknown, Value>,
  value: unknown,
  what = "the request",
): Value {
  const result = v.safeParse(schema, value, { abortEarly: true });
  if (result.success) return result.output;
  const [issue] = result.issues;
  const problem = issue.input === undefined ? "is missing" : issue.message;
  throw new InvalidParameterError(`${v.getDotPath(issue) ?? what} ${problem}`);
}

/** Empty text is an empty object, because Docker's plugin client sends that for calls without arguments. */
export function parseObject(json: string, what: string): Json {
  if (json.trim() === "") return {};
  let value: unknown;
  try {
    value = JSON.parse(json);
  } catch (cause) {
    throw new InvalidParameterError(`${what} is not JSON: ${messageOf(cause)}`, { cause });
  }
  return decode(anyObject, value, what);
}

/** Valibot's own schemas accept a list as an object. */
export const anyObject = v.custom<Json>(isRecord, "is not an object");

/** The result has no undefined properties. */
export function object<Entries extends v.ObjectEntries>(entries: Entries) {
  return v.pipe(anyObject as v.GenericSchema<unknown>, v.object(entries), v.transform(defined));
}

/** Go encodes an empty map as null, so null and absent are an empty object. */
export function objectOrEmpty<Entries extends v.ObjectEntries>(entries: Entries) {
  return v.nullish(object(entries), {});
}

/** Go encodes an empty list as null, so null and absent are an empty list. */
export function list<Item>(item: v.GenericSchema<unknown, Item>) {
  return v.nullish(v.array(item, "is not a list"), []);
}

/** A list that may be absent. `v.optional` would take the empty list for it. */
export function optionalList<Item>(item: v.GenericSchema<unknown, Item>) {
  return v.exactOptional(v.nullable(v.array(item, "is not a list"), []));
}

export const anyText = v.string("is not a string");
export const text = v.pipe(anyText, v.nonEmpty("is missing"));

/** Go sends "" for absent values, so absent, null and "" are equal. */
export function unlessEmpty<Value>(schema: v.GenericSchema<string, Value>) {
  const given = v.transform((value: unknown) =>
    value === "" || value === null ? undefined : value,
  );
  return v.optional(v.pipe(v.unknown(), given, v.optional(schema)));
}

export const optionalText = unlessEmpty(anyText);

/** Anything but `true` is false. */
export const flag = v.fallback(v.boolean(), false);
/** Anything but `true` is absent. */
export const optionalFlag = v.fallback(v.optional(v.literal(true)), undefined);

/** A text that passes `test`. The error quotes it. `what` is for example "an IP address". */
export function textThatIs(what: string, test: (given: string) => boolean) {
  return v.pipe(
    text,
    v.check(test, ({ input }) => `is "${input}", which is not ${what}`),
  );
}

export function oneOf<const Words extends readonly string[]>(words: Words) {
  return v.picklist(words, ({ input }) => `is ${String(input)} and not ${words.join(" or ")}`);
}

export function integer(least: number, most: number) {
  const isValid = (value: unknown) =>
    typeof value === "number" && Number.isInteger(value) && value >= least && value <= most;
  return v.custom<number>(isValid, `is not a whole number from ${least} to ${most}`);
}

/** The address of "10.0.0.5" or "10.0.0.5/32". */
export const addressIPv4 = address("an IPv4 address", isIPv4);
export const addressIPv6 = address("an IPv6 address", isIPv6);

export function address(what: string, test: (given: string) => boolean) {
  return v.pipe(
    text,
    v.transform((given) => given.split("/", 1)[0] ?? ""),
    textThatIs(what, test),
  );
}
