import assert from "node:assert/strict";
import { it } from "node:test";
import { assertSpread, chanceOfFailure, drawsToReach } from "../test/support/random-spread.ts";

const REFUSAL = /a correct product fails this check/;

const times = (count: number, outcome: string) => Array<string>(count).fill(outcome);
const inTurn = (count: number, outcomes: readonly string[]) =>
  Array.from({ length: count }, (_, at) => outcomes[at % outcomes.length] ?? "");

function assertNear(actual: number, expected: number): void {
  assert.ok(Math.abs(actual / expected - 1) < 1e-9, `${actual} is not ${expected}`);
}

it("the chance of failure is the sum of the outcomes' binomial tails", () => {
  assertNear(chanceOfFailure(10, ["a", "b"]), 2 / 1024);
  assertNear(chanceOfFailure(30, ["a", "b", "c"]), 3 * (2 / 3) ** 30);
  // Four draws have no "a" in 81 of 256 cases, three in 12, and four in one.
  const bounded = { a: { share: 0.25, max: 2 }, b: { share: 0.75, min: 0 } };
  assertNear(chanceOfFailure(4, bounded), (81 + 12 + 1) / 256);
  assertNear(chanceOfFailure(20_001, { a: { share: 0.5, max: 10_000 }, b: { share: 0.5 } }), 0.5);
  assert.equal(chanceOfFailure(1, ["a"]), 0);
});

it("a check with too few draws is refused, although its draws would pass", () => {
  for (const size of [1, 2, 3, 4, 10]) {
    const outcomes = Array.from({ length: size }, (_, at) => `task${at}`);
    const enough = drawsToReach(size);
    assertSpread(inTurn(enough, outcomes), outcomes);
    assert.throws(() => assertSpread(inTurn(enough - 1, outcomes), outcomes), REFUSAL);
  }
});

it("a check with narrow bounds is refused, and so is one that leaves out an outcome", () => {
  const narrow = { a: { share: 0.5, min: 40, max: 60 }, b: { share: 0.5 } };
  assert.throws(() => assertSpread(inTurn(100, ["a", "b"]), narrow), REFUSAL);
  assert.throws(() => assertSpread(times(100, "a"), { a: { share: 0.5 } }), /add up to 0.5/);
});

it("a missing outcome fails, and so does an unknown one", () => {
  assert.throws(() => assertSpread(times(40, "a"), ["a", "b"]), /0 times "b"/);
  const withError = [...inTurn(40, ["a", "b"]), "timeout"];
  assert.throws(() => assertSpread(withError, ["a", "b"]), /1 times "timeout"/);
});

it("a count may equal its bounds, and fails beyond them", () => {
  const expected = { canary: { share: 0.2, min: 35, max: 130 }, stable: { share: 0.8 } };
  const check = (count: number) =>
    assertSpread([...times(count, "canary"), ...times(400 - count, "stable")], expected);
  check(35);
  check(130);
  assert.throws(() => check(34), /34 times "canary"/);
  assert.throws(() => check(131), /131 times "canary"/);
});
