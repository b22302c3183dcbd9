/** Random choices for a property that does not know how many it needs. */
import assert from "node:assert/strict";
import * as fc from "fast-check";

export function endless<T>(value: fc.Arbitrary<T>): fc.Arbitrary<Iterator<T>> {
  return fc.iterator(value, { minLength: Number.POSITIVE_INFINITY });
}

export function nextOf<T>(values: Iterator<T>): T {
  const next = values.next();
  assert.ok(next.done !== true, "the iterator has ended");
  return next.value;
}
