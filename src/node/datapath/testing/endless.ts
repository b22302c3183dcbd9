import assert from "node:assert/strict";

/** The next value of an endless iterator, such as those of `fc.iterator`. */
export function nextOf<T>(values: Iterator<T>): T {
  const next = values.next();
  assert.ok(next.done !== true, "the iterator has ended");
  return next.value;
}
