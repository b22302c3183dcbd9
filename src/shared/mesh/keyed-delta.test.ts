import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { applyDelta, diffKeyed, isEmptyDelta } from "./keyed-delta.ts";

interface Entry {
  readonly key: string;
  readonly value: number;
}
const keyed = fc
  .dictionary(fc.constantFrom("a", "b", "c", "d"), fc.nat(3))
  .map((entries) => new Map(Object.entries(entries).map(([key, value]) => [key, { key, value }])));
const isSame = (a: Entry, b: Entry) => a.value === b.value;

test("the difference of two sets turns one into the other, and is empty for equal sets", async () => {
  await fc.assert(
    fc.property(keyed, keyed, (before, after) => {
      const delta = diffKeyed<Entry>(before, after, isSame);
      assert.deepEqual(
        applyDelta(before, delta, ({ key }) => key),
        after,
      );
      assert.ok(isEmptyDelta(diffKeyed<Entry>(after, after, isSame)));
    }),
  );
});
