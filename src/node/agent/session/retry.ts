/**
 * The time of the next connection attempt. Pauses grow with each failure: most managers only restart, but some stay
 * away for long. When the gossip reports that a manager is back, the next attempt comes soon.
 */
import type { Clock, Timer } from "../../../base/clock.ts";
import type { Random } from "../../../base/random.ts";

/** The first and the longest pause. */
const RETRY_MS_MIN = 100;
const RETRY_MS_MAX = 5_000;

export interface SessionRetryComponents {
  readonly clock: Clock;
  readonly random: Random;
  readonly onDue: () => void;
}

export class SessionRetry {
  readonly #components: SessionRetryComponents;
  #failures = 0;
  #due: { readonly at: number; readonly timer: Timer } | undefined;

  constructor(components: SessionRetryComponents) {
    this.#components = components;
  }

  /**
   * Notes a failure and returns the pause before the next attempt. The pause is up to `spreadMs` longer, for a failure that
   * all nodes have at once.
   */
  fail(spreadMs = 0): number {
    const { random } = this.#components;
    const ceilingMs = Math.min(RETRY_MS_MIN * 2 ** this.#failures++, RETRY_MS_MAX);
    const pauseMs = ceilingMs * (0.5 + 0.5 * random.next());
    return this.#within(spreadMs === 0 ? pauseMs : pauseMs + spreadMs * random.next());
  }

  /** Failed attempts since the last session that lasted. */
  get failures(): number {
    return this.#failures;
  }

  /** A session has lasted, or the cause of the failures is gone: the pauses start again. */
  resetFailures(): void {
    this.#failures = 0;
  }

  /**
   * The managers may be electing a leader, so the pauses start again. They stay as long as `spreadMs`, because many nodes'
   * attempts would slow the election down.
   */
  expectLeader(spreadMs: number): void {
    const doublings = Math.floor(Math.log2(Math.max(1, spreadMs / RETRY_MS_MIN)));
    this.#failures = Math.min(this.#failures, doublings);
  }

  /** Plans an attempt at a random moment within this time, because the gossip informs all nodes at once. */
  retrySoon(withinMs: number): void {
    this.#within(Math.min(withinMs, RETRY_MS_MAX) * this.#components.random.next());
  }

  cancel(): void {
    this.#due?.timer.cancel();
    this.#due = undefined;
  }

  /** An earlier attempt keeps its time. Returns the pause. */
  #within(delayMs: number): number {
    const { clock, onDue } = this.#components;
    const now = clock.monotonic();
    if (this.#due !== undefined && this.#due.at <= now + delayMs) {
      return Math.max(0, this.#due.at - now);
    }
    this.cancel();
    const timer = clock.timer("session retry", delayMs, () => {
      this.#due = undefined;
      onDue();
    });
    this.#due = { at: now + delayMs, timer };
    return delayMs;
  }
}
