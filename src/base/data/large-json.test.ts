import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { jsonInParts, parseLargeJson } from "./large-json.ts";

const RUNS = { seed: 1, numRuns: 1_000 };

function outcome(parse: () => unknown): unknown {
  try {
    return parse();
  } catch (error) {
    assert.ok(error instanceof SyntaxError);
    return SyntaxError;
  }
}

test("JSON that is split has the result of JSON.parse, also when it is damaged", async () => {
  const insertion = fc.constantFrom("", "", " ", ...'"\\,:[]{}1'.split(""));
  await fc.assert(
    fc.property(
      fc.jsonValue(),
      fc.nat(2),
      fc.nat(),
      fc.nat(1),
      insertion,
      (value, indent, place, removed, inserted) => {
        const text = JSON.stringify(value, undefined, indent);
        const at = place % (text.length + 1);
        const bytes = Buffer.from(`${text.slice(0, at)}${inserted}${text.slice(at + removed)}`);
        assert.deepEqual(
          outcome(() => parseLargeJson(bytes, 0)),
          outcome(() => JSON.parse(bytes.toString())),
        );
      },
    ),
    RUNS,
  );
});

test("the parts of an object are its JSON", async () => {
  await fc.assert(
    fc.property(fc.dictionary(fc.string(), fc.jsonValue({ maxDepth: 2 })), (object) => {
      assert.equal([...jsonInParts(object)].join(""), JSON.stringify(object));
    }),
    RUNS,
  );
});
