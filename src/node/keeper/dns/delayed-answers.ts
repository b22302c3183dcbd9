/** Lets queries wait while their service has no serving task and expects one. */
import type { Clock } from "../../../base/clock.ts";
import { ROUTE_AWAITED_MS_MAX } from "../../../shared/mesh/stop-limits.ts";
import type { Lookup } from "./lookup.ts";

/**
 * The interim answer is sent after this time. musl gives up after 5 s, and has to get an address that may work. glibc and
 * Go give up after 10 s.
 */
const DELAY_MS_MAX = { doubtful: 4_000, empty: 9_000 };
/** Further queries get the interim answer at once. */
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
    const interim = interimOf(first);
    if (interim === undefined || this.#waiting.size >= WAITING_MAX) return undefined;
    // A running daemon would have ended the wait by then.
    if (this.#clock.monotonic() - this.#changedAt > ROUTE_AWAITED_MS_MAX) return undefined;
    return new Promise((resolve) => {
      const end = () => {
        timer.cancel();
        this.#waiting.delete(check);
        resolve(lookUp());
      };
      const check = () => {
        if (interimOf(lookUp()) === undefined) end();
      };
      const timer = this.#clock.timer("keeper.dns.delay", DELAY_MS_MAX[interim], end);
      this.#waiting.add(check);
    });
  }
}

function interimOf(lookup: Lookup): keyof typeof DELAY_MS_MAX | undefined {
  return lookup.kind === "data" ? lookup.interim : undefined;
}
