/** Lets queries wait while their name has no address and its service expects a task. */
import type { Clock } from "../../../base/clock.ts";
import { ROUTE_AWAITED_MS_MAX } from "../../../shared/mesh/stop-limits.ts";
import type { Lookup } from "./lookup.ts";

/** The empty answer is sent after this time, because glibc and Go give up after 10 s. */
const DELAY_MS_MAX = 9_000;
/** Further queries get the empty answer at once. */
const WAITING_MAX = 4_096;

export class DelayedAnswers {
  readonly #clock: Clock;
  readonly #waiting = new Set<() => void>();
  #changedAt = Number.NEGATIVE_INFINITY;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** The daemon has changed names. */
  noteChange(): void {
    this.#changedAt = this.#clock.monotonic();
    for (const check of this.#waiting) check();
  }

  /** Resolves with the answer to send in place of `first`. Undefined if the query does not wait. */
  after(first: Lookup, lookUp: () => Lookup): Promise<Lookup> | undefined {
    if (!isDelayed(first) || this.#waiting.size >= WAITING_MAX) return undefined;
    // A running daemon would have ended the wait by then.
    if (this.#clock.monotonic() - this.#changedAt > ROUTE_AWAITED_MS_MAX) return undefined;
    return new Promise((resolve) => {
      const end = () => {
        timer.cancel();
        this.#waiting.delete(check);
        resolve(lookUp());
      };
      const check = () => {
        if (!isDelayed(lookUp())) end();
      };
      const timer = this.#clock.timer("keeper.dns.delay", DELAY_MS_MAX, end);
      this.#waiting.add(check);
    });
  }
}

function isDelayed(lookup: Lookup): boolean {
  return lookup.kind === "data" && lookup.isDelayed === true;
}
