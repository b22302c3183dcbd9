/** Finds the refused commands of a transaction in nft's error messages. */

export interface Refusal {
  /** The command as it was written. */
  readonly command: string;
  /** In nft's words, as "Operation not supported". */
  readonly reason: string;
}

/** As "rules.nft:326:84-95: Error: Could not process rule: Operation not supported". */
const ERROR = /^\S+:(\d+):\d+-\d+: Error: (?:Could not process rule: )?(.+)$/gm;

/** Temporary errors. "Not permitted" is permanent: a user namespace permits fewer kinds of rules. */
const PASSING = /memory|busy|interrupted|try again|no buffer space/i;

/** Each refused command once. Empty for errors that may pass, and without line numbers. */
export function refusalsOf(transaction: string, stderr: string): readonly Refusal[] {
  const lines = transaction.split("\n");
  const refusals = new Map<string, Refusal>();
  for (const [, line, reason = ""] of stderr.matchAll(ERROR)) {
    const command = lines[Number(line) - 1];
    if (command === undefined || PASSING.test(reason)) continue;
    refusals.set(command, { command, reason });
  }
  return [...refusals.values()];
}
