/**
 * The fields of Docker's JSON. A field that is missing, null or of another type is absent, so decoding never throws.
 * An absent field is empty ("", false, no items), or undefined where that differs from empty.
 */
import * as v from "valibot";
import { listOf, recordOf, stringsOf } from "../../base/data/decode.ts";

export const text = v.fallback(v.string(), "");
export const flag = v.fallback(v.boolean(), false);
export const optionalText = v.fallback(v.optional(v.string()), undefined);
export const optionalNumber = v.fallback(v.optional(v.pipe(v.number(), v.finite())), undefined);
/** A list without the items that are not strings. */
export const texts = field(stringsOf);
/** An object whose values are only passed on. */
export const json = field(recordOf);
export const labels = dictionary(optionalText);

/** The entries are for reading. `raw` is the object as it came, and only `raw` may be passed on. */
export function object<Entries extends v.ObjectEntries>(entries: Entries) {
  const decode = decoder(v.object(entries));
  return field((value) => {
    const raw = recordOf(value);
    return Object.assign(decode(raw), { raw });
  });
}

export function list<Item>(item: v.GenericSchema<unknown, Item>) {
  const decode = decoder(item);
  return field((value): readonly Item[] => listOf(value).map(decode));
}

/** An object with any keys. Valibot's `record` would drop "constructor", and a prototype would invent it. */
export function dictionary<Value>(item: v.GenericSchema<unknown, Value>) {
  const decode = decoder(item);
  return field((value): Readonly<Record<string, Value>> => {
    const all = Object.create(null) as Record<string, Value>;
    for (const [key, each] of Object.entries(recordOf(value))) all[key] = decode(each);
    return all;
  });
}

export function decoder<Value>(schema: v.GenericSchema<unknown, Value>): (value: unknown) => Value {
  return (value) => v.parse(schema, value);
}

/** Valibot takes the fallback for a missing key. */
function field<Value>(read: (value: unknown) => Value): v.GenericSchema<unknown, Value> {
  return v.fallback(v.pipe(v.unknown(), v.transform(read)), () => read(undefined));
}
