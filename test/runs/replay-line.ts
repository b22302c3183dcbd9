/** The command that repeats a finding of `make search`. */

/** A driver may print such a line itself, for a smaller case than the one that it was given. */
export const REPLAY_LINE = /^make search REPLAY=.*/m;

/** The first word is the search's name. */
export function replayLine(words: readonly (string | number)[], cause?: string): string {
  const comment = cause === undefined ? "" : `  # ${cause.replaceAll(/\s+/g, " ").trim()}`;
  return `make search REPLAY='${words.join(" ")}'${comment}`;
}
