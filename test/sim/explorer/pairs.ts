/** CI's tests of all events and pairs of events. Two files share them, so that two cores can. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { explore } from "./explore.ts";
import { SHAPES } from "./shapes.ts";

/** Declares the tests of every second shape. */
export function testPairs(half: 0 | 1): void {
  for (const [name, { events }] of Object.entries(SHAPES).filter((_, at) => at % 2 === half)) {
    test(`no event and no pair of events harms a service: ${name}`, async () => {
      const { played, failures } = await explore(name, 2);
      assert.equal(failures.length, 0, failures.join("\n"));
      assert.ok(played > events.length ** 2, `only ${played} sequences could happen`);
    });
  }
}
