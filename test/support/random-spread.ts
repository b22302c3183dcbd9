/** Checks of a random spread, such as that of connections over tasks. A correct product must almost never fail one. */
import assert from "node:assert/strict";

/** A check that a correct product fails more often is refused. */
const CHANCE_MAX = 1e-6;

export interface Share {
  /** The outcome's probability in each draw. */
  readonly share: number;
  /** The fewest draws with this outcome. The default is 1. */
  readonly min?: number;
  readonly max?: number;
}

/** The possible outcomes. In a list they are equally likely, and each must occur. */
export type Spread = readonly string[] | Readonly<Record<string, Share>>;

/**
 * Asserts that independent draws have the expected spread, and no other outcome.
 * It refuses a check with too few draws or too narrow bounds, even if these draws would pass.
 */
export function assertSpread(draws: readonly string[], expected: Spread, what = "the draws"): void {
  const shares = sharesOf(expected);
  const chance = chanceOfFailure(draws.length, expected);
  assert.ok(
    chance <= CHANCE_MAX,
    `${what}: a correct product fails this check of ${draws.length} draws with a chance of up to ` +
      `${chance.toPrecision(2)}. Draw more often, or widen the bounds`,
  );
  const counts = new Map([...shares.keys()].map((outcome) => [outcome, 0]));
  for (const outcome of draws) counts.set(outcome, (counts.get(outcome) ?? 0) + 1);
  for (const [outcome, count] of counts) {
    const share = shares.get(outcome);
    assert.ok(
      share !== undefined && isWithin(count, share),
      `${what}: ${count} times "${outcome}" is unexpected, in ${JSON.stringify([...counts])}`,
    );
  }
}

/** The fewest draws with which `assertSpread` accepts a list of so many outcomes. */
export function drawsToReach(outcomes: number): number {
  return Math.max(1, Math.ceil(Math.log(CHANCE_MAX / outcomes) / Math.log(1 - 1 / outcomes)));
}

/** An upper bound: each outcome's count is binomial, and this is the sum of their tails. */
export function chanceOfFailure(draws: number, expected: Spread): number {
  const shares = [...sharesOf(expected).values()];
  const total = shares.reduce((sum, { share }) => sum + share, 0);
  assert.ok(Math.abs(total - 1) < 1e-9, `the shares add up to ${total}. Name every outcome`);
  return shares.reduce((sum, share) => sum + chanceOutside(draws, share), 0);
}

function sharesOf(expected: Spread): ReadonlyMap<string, Share> {
  if (!Array.isArray(expected)) return new Map(Object.entries(expected));
  return new Map(expected.map((outcome) => [outcome, { share: 1 / expected.length }]));
}

function isWithin(count: number, { min = 1, max = Infinity }: Share): boolean {
  return count >= min && count <= max;
}

function chanceOutside(draws: number, bounds: Share): number {
  let sum = 0;
  // Logarithms keep the terms of thousands of draws within the range of a number.
  let logChoices = 0;
  for (let count = 0; count <= draws; count++) {
    const logOrder = logPower(bounds.share, count) + logPower(1 - bounds.share, draws - count);
    if (!isWithin(count, bounds)) sum += Math.exp(logChoices + logOrder);
    logChoices += Math.log((draws - count) / (count + 1));
  }
  return sum;
}

function logPower(base: number, exponent: number): number {
  return exponent === 0 ? 0 : exponent * Math.log(base);
}
