/** Logs each repair once. A repeated one is logged again every hour, with its count. */
import type { Clock } from "../../../base/clock.ts";
import type { Logger } from "../../../base/logger.ts";
import type { Drift } from "../plan/drifts.ts";

/** After this long without it, a repair is logged as a new one. */
const FORGET_MS = 60_000;
/** Interval for repeated repairs. */
const REMINDER_MS = 3_600_000;
/** Remembered repairs. Beyond this the oldest is forgotten, and is logged when it comes again. */
const REMEMBERED_MAX = 256;
/** Log lines of one audit. The rest is counted. */
const LINES_MAX = 20;

export class DriftLog {
  readonly #clock: Clock;
  readonly #log: Logger;
  readonly #seen = new Map<string, { loggedAt: number; seenAt: number; repeated: number }>();

  constructor(components: { readonly clock: Clock; readonly log: Logger }) {
    this.#clock = components.clock;
    this.#log = components.log;
  }

  add(drifts: readonly Drift[]): void {
    const unlogged = drifts.filter(({ text }) => this.#isNew(text));
    for (const { text } of unlogged.slice(0, LINES_MAX)) this.#logOne(text);
    const more = unlogged.length - LINES_MAX;
    if (more > 0) this.#log.warn("more differences in the kernel's state were repaired", { more });
  }

  #isNew(text: string): boolean {
    const seen = this.#seen.get(text);
    const now = this.#clock.monotonic();
    if (seen === undefined || now - seen.seenAt >= FORGET_MS) return true;
    if (now - seen.loggedAt >= REMINDER_MS) return true;
    seen.seenAt = now;
    seen.repeated += 1;
    return false;
  }

  #logOne(text: string): void {
    const repeated = this.#seen.get(text)?.repeated ?? 0;
    const again = repeated === 0 ? {} : { repeated };
    this.#log.warn("a difference in the kernel's state was repaired", { drift: text, ...again });
    this.#seen.delete(text);
    const now = this.#clock.monotonic();
    this.#seen.set(text, { loggedAt: now, seenAt: now, repeated: 0 });
    const [oldest] = this.#seen.keys();
    if (this.#seen.size > REMEMBERED_MAX && oldest !== undefined) this.#seen.delete(oldest);
  }
}
