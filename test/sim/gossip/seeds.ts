/**
 * How many clusters are simulated. `make test` runs a quarter of those that each test names, but at least 25. A
 * fault in one of ten clusters escapes 25 seeds once in fourteen runs, and 125 seeds hardly ever. `SIM_FACTOR=10`
 * runs ten times as many as named, and the largest clusters.
 */
import { messageOf } from "../../../src/base/errors.ts";

const { SEED, SIM_FACTOR, SIM_FROM } = process.env;
const FACTOR = Number(SIM_FACTOR ?? 0.25);
/** Tests with up to this many seeds always run all of them. */
const SEEDS_MIN = 25;

/** `SEED=17` runs one seed, `SIM_FACTOR=10` ten times as many, `SIM_FROM=1000` others. */
export function seeds(count: number): readonly number[] {
  if (SEED !== undefined) return [Number(SEED)];
  const length = Math.max(Math.ceil(count * FACTOR), Math.min(count, SEEDS_MIN));
  return Array.from({ length }, (_, index) => index + Number(SIM_FROM ?? 1));
}

/**
 * The cluster sizes to simulate. Large ones are skipped by default, because the cost grows with the square of
 * the size.
 */
export function sizes(...nodes: readonly [number, ...number[]]): readonly number[] {
  return FACTOR < 1 ? nodes.slice(0, 1) : nodes;
}

/** Runs the function for each seed. An error names the seed that replays it. */
export function forSeeds(count: number, run: (seed: number) => void): void {
  for (const seed of seeds(count)) {
    try {
      run(seed);
    } catch (error) {
      process.stderr.write(`replay with SEED=${seed}\n`);
      throw new Error(`SEED=${seed}: ${messageOf(error)}`, {
        cause: error,
      });
    }
  }
}
