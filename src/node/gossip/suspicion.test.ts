import assert from "node:assert/strict";
import { test } from "node:test";
import { confirm, remainingSuspicionTime, type Suspicion } from "./suspicion.ts";

const raised: Suspicion = {
  startedAt: 1_000,
  from: "n1",
  confirmations: [],
  wanted: 3,
  timeoutMsMin: 2_000,
  timeoutMsMax: 30_000,
  suspectNotified: false,
};

test("each confirmation shortens the timeout logarithmically, down to the minimum", () => {
  const rows = [
    [0, 0, 30_000],
    [1, 2_000, 14_000],
    [2, 3_000, 4_810],
    [3, 4_000, -2_000],
    [4, 4_000, -2_000],
  ] as const;
  for (const [count, elapsed, expected] of rows) {
    const confirmations = Array.from({ length: count }, (_, index) => `c${index}`);
    const left = remainingSuspicionTime({ ...raised, confirmations }, 1_000 + elapsed);
    assert.equal(Math.floor(left), expected);
  }
});

test("if no other member could confirm, the minimum applies", () => {
  assert.equal(remainingSuspicionTime({ ...raised, wanted: 0 }, 1_500), 1_500);
});

test("a confirmation counts once for each member, and only while confirmations are wanted", () => {
  assert.equal(confirm(raised, "n1"), undefined);
  const once = confirm(raised, "n2");
  assert.deepEqual(once?.confirmations, ["n2"]);
  assert.ok(once);
  assert.equal(confirm(once, "n2"), undefined);
  assert.equal(confirm({ ...raised, wanted: 0 }, "n2"), undefined);
});
