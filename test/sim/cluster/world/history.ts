/** The record of a run: operations, faults, containers, and the log lines of all daemons. */
import { createHash } from "node:crypto";

export interface Entry {
  /** Milliseconds since the run began. */
  readonly at: number;
  readonly who: string;
  readonly text: string;
}

/** Older entries remain only in the digest. */
const ENTRIES_MAX = 20_000;

export class History {
  /** They get each new entry. */
  readonly listeners = new Set<(entry: Entry) => void>();
  readonly #now: () => number;
  readonly #hash = createHash("sha256");
  #entries: Entry[] = [];

  constructor(now: () => number) {
    this.#now = now;
  }

  note(who: string, text: string): void {
    const entry = { at: this.#now(), who, text };
    this.#hash.update(`${entry.at} ${who} ${text}\n`);
    if (this.#entries.push(entry) >= 2 * ENTRIES_MAX)
      this.#entries = this.#entries.slice(-ENTRIES_MAX);
    for (const listener of this.listeners) listener(entry);
  }

  get entries(): readonly Entry[] {
    return this.#entries;
  }

  /** Equal for two runs only if all their entries are equal, with their times. */
  get digest(): string {
    return this.#hash.copy().digest("hex").slice(0, 16);
  }
}

export function entryText({ at, who, text }: Entry): string {
  return `${(at / 1_000).toFixed(3).padStart(9)}  ${who.padEnd(12)} ${text}`;
}
