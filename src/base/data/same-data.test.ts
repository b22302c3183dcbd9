import assert from "node:assert/strict";
import { test } from "node:test";
import { isDeepStrictEqual } from "node:util";
import fc from "fast-check";
import { isSameData } from "./same-data.ts";

test("plain data is equal exactly where isDeepStrictEqual says so", () => {
  // Few different values, so that many pairs are equal.
  const { data } = fc.letrec((tie) => ({
    data: fc.oneof(
      { maxDepth: 3 },
      fc.constantFrom("", "a", 0, 1, true, undefined, null),
      fc.array(tie("data"), { maxLength: 2 }),
      fc.dictionary(fc.constantFrom("x", "y"), tie("data"), { noNullPrototype: true }),
    ),
  }));
  fc.assert(
    fc.property(data, data, (a, b) => {
      assert.equal(isSameData(a, b), isDeepStrictEqual(a, b));
      assert.ok(isSameData(a, structuredClone(a)));
    }),
    { numRuns: 2_000 },
  );
});
