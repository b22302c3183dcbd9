/** The command that repeats a finding of `make search`. */
import { InvalidParameterError } from "../../src/base/errors.ts";

const CASE_WORDS = {
  SEED: /^\d+$/,
  MANAGERS: /^\d+$/,
  SHAPE: /^\w/,
  KERNEL: /^[a-z]+$/,
  FILE: /\.ts$/,
};
export type CaseWord = keyof typeof CASE_WORDS;

/** A driver may print such a line itself, for a smaller case than the one that it was given. */
export const REPLAY_LINE = /^make search REPLAY=.*/m;

/** The first word is the search's name. */
export function replayLine(words: readonly (string | number)[], cause?: string): string {
  const comment = cause === undefined ? "" : `  # ${cause.replaceAll(/\s+/g, " ").trim()}`;
  return `make search REPLAY='${words.join(" ")}'${comment}`;
}

/** Refuses an incomplete case. Its driver would run another one, and might pass. */
export function checkReplay(
  name: string,
  usage: readonly CaseWord[],
  words: readonly string[],
): void {
  if (usage.every((word, at) => CASE_WORDS[word].test(words[at] ?? ""))) return;
  throw new InvalidParameterError(`usage, with the quotes: ${replayLine([name, ...usage])}`);
}
