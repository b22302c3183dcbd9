/** The command line of `main.ts`. */
import { parseArgs } from "node:util";
import type { Size } from "./setup.ts";

export interface Options {
  /** The seed to replay. Absent for a search. */
  readonly seed: number | undefined;
  readonly size: Size | undefined;
  readonly keepsRoles: boolean;
  /** The first seed of a search. */
  readonly from: number;
  /** A search ends at the first of these limits. It completes the seed that it has begun. */
  readonly minutes: number;
  readonly seeds: number;
  readonly failures: number;
}

const MINUTES = 10;
const RANDOM_SEED_MAX = 1e9;

/** Throws an error with the cause and the fix. */
export function parseOptions(args: string[]): Options {
  const text = { type: "string" } as const;
  const numbers = { seed: text, minutes: text, from: text, seeds: text, failures: text };
  const options = { ...numbers, size: text, "keep-roles": { type: "boolean" } } as const;
  const { values } = parseArgs({ args, options });
  const minutes = Number(values.minutes ?? MINUTES);
  if (!(minutes > 0)) throw new Error(`--minutes needs a number above 0, not "${values.minutes}"`);
  return {
    seed: wholeNumber("--seed", values.seed),
    size: values.size === undefined ? undefined : parseSize(values.size),
    keepsRoles: values["keep-roles"] === true,
    from: wholeNumber("--from", values.from) ?? Math.floor(Math.random() * RANDOM_SEED_MAX),
    minutes,
    seeds: wholeNumber("--seeds", values.seeds) ?? Number.POSITIVE_INFINITY,
    failures: wholeNumber("--failures", values.failures) ?? Number.POSITIVE_INFINITY,
  };
}

function wholeNumber(name: string, given: string | undefined): number | undefined {
  if (given === undefined) return undefined;
  if (/^\d+$/.test(given)) return Number(given);
  throw new Error(`${name} needs a whole number such as 17, not "${given}"`);
}

function parseSize(given: string): Size {
  const [nodes = 0, managers = 0] = /^\d+\/\d+$/.test(given) ? given.split("/").map(Number) : [];
  if (managers >= 1 && managers <= nodes) return { nodes, managers };
  throw new Error(`--size needs the numbers of nodes and managers, as 5/3, not "${given}"`);
}
