/** Limits batches of objects by their number and their size together. One config can be as large as a thousand tasks. */
import { CHANGES_PER_PASS } from "../../base/time-budget.ts";
import type { Change } from "./store.ts";

/** The size of a batch or a page. A batch that reaches it takes no further object. */
export const BATCH_BYTES = 4 * 1024 * 1024;
const BYTES_PER_WEIGHT = BATCH_BYTES / CHANGES_PER_PASS;
/** A number, a boolean, or the punctuation around a value. */
const SMALL_BYTES = 4;

/** The approximate length of a value's JSON. The time does not depend on the length of its strings. */
export function jsonBytesOf(value: unknown): number {
  if (typeof value === "string") return value.length + SMALL_BYTES;
  let bytes = SMALL_BYTES;
  if (Array.isArray(value)) for (const item of value) bytes += jsonBytesOf(item);
  else if (typeof value === "object" && value !== null) {
    const fields = value as Readonly<Record<string, unknown>>;
    for (const name in fields) bytes += name.length + jsonBytesOf(fields[name]);
  }
  return bytes;
}

/** The number of ordinary objects that these count as. A batch has room for CHANGES_PER_PASS. */
export function weightOf(objects: readonly unknown[]): number {
  let weight = 0;
  for (const object of objects) weight += Math.ceil(jsonBytesOf(object) / BYTES_PER_WEIGHT);
  return weight;
}

/** The objects that these changes write. A removal writes only an ID. */
export function writtenObjects(changes: readonly Change[]): readonly unknown[] {
  return changes.map(({ action, object }) => (action === "remove" ? object.id : object));
}

/** Splits items into batches. `objectOf` returns what is written for an item. */
export function* batchesOf<T>(
  items: Iterable<T>,
  objectOf: (item: T) => unknown = (item) => item,
  room = CHANGES_PER_PASS,
): Generator<T[]> {
  let batch: T[] = [];
  let weight = 0;
  for (const item of items) {
    batch.push(item);
    weight += weightOf([objectOf(item)]);
    if (weight < room) continue;
    yield batch;
    batch = [];
    weight = 0;
  }
  if (batch.length > 0) yield batch;
}
