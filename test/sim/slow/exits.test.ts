import assert from "node:assert/strict";
import { test } from "node:test";
import { exploreExits } from "../explorer/exits.ts";

for (const beginning of [[], ["move"]] as const) {
  test(`each exit that a waiting database prints keeps its promise, after [${beginning.join()}] and two events`, async () => {
    const { taken, failures } = await exploreExits(beginning, 2);
    assert.equal(failures.length, 0, failures.join("\n"));
    assert.ok(taken > 100, `only ${taken} exits were taken`);
  });
}

for (const sequence of [
  ["die", "restore", "reinstall"],
  ["reinstallElsewhere", "reinstall", "loseDisk"],
] as const) {
  test(`each exit that a waiting database prints keeps its promise, after ${sequence.join(", ")}`, async () => {
    assert.deepEqual((await exploreExits(sequence, 0)).failures, []);
  });
}
