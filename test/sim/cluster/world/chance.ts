/** Choices from a seed. */
import { type Random, randomBelow } from "../../../../src/base/random.ts";
import { seededRandom } from "../../../../src/base/testing/seeded-random.ts";

/** A generator of its own. Its later use does not change the numbers of `random`. */
export function fork(random: Random): Random {
  return seededRandom(randomBelow(random, 2 ** 32));
}

export function chance(random: Random, probability: number): boolean {
  return random.next() < probability;
}

/** A whole number from `min` to `max`, both included. */
export function between(random: Random, min: number, max: number): number {
  return min + randomBelow(random, max - min + 1);
}

/** A duration from `minMs` to `maxMs`. Each order of magnitude is equally likely. */
export function duration(random: Random, minMs: number, maxMs: number): number {
  return minMs * (maxMs / minMs) ** random.next();
}

export function pick<T>(random: Random, items: readonly [T, ...T[]]): T;
export function pick<T>(random: Random, items: readonly T[]): T | undefined;
export function pick<T>(random: Random, items: readonly T[]): T | undefined {
  return items[randomBelow(random, items.length)];
}

export function pickByWeight<T extends { readonly weight: number }>(
  random: Random,
  items: readonly T[],
): T | undefined {
  let left = random.next() * items.reduce((sum, { weight }) => sum + weight, 0);
  return items.find(({ weight }) => (left -= weight) < 0);
}
