import type { Clock, Timer } from "../clock.ts";

interface FakeTimer {
  readonly name: string;
  readonly at: number;
  readonly sequence: number;
  readonly callback: () => void;
}

/** A clock that moves only on request. Timers with the same time fire in the order in which they were set. */
export class FakeClock implements Clock {
  #now: number;
  #setBy = 0;
  #sequence = 0;
  readonly #timers = new Set<FakeTimer>();

  constructor(startMs = 1_700_000_000_000) {
    this.#now = startMs;
  }
  now(): number {
    return this.#now + this.#setBy;
  }
  monotonic(): number {
    return this.#now;
  }
  /** Sets the time of day, as a user does. Timers continue. */
  set(byMs: number): void {
    this.#setBy += byMs;
  }
  timer(name: string, delayMs: number, callback: () => void): Timer {
    const entry = { name, at: this.#now + delayMs, sequence: this.#sequence++, callback };
    this.#timers.add(entry);
    return { cancel: () => void this.#timers.delete(entry) };
  }
  /** Names of the timers that are set, the next one first. */
  pending(): string[] {
    return this.#sorted().map((entry) => entry.name);
  }
  advance(byMs: number): void {
    const until = this.#now + byMs;
    for (;;) {
      const next = this.#sorted()[0];
      if (next === undefined || next.at > until) break;
      this.#timers.delete(next);
      this.#now = next.at;
      next.callback();
    }
    this.#now = until;
  }
  #sorted(): FakeTimer[] {
    return [...this.#timers].sort((a, b) => a.at - b.at || a.sequence - b.sequence);
  }
}
