/**
 * Decides how long a change waits for the managers. A slow disk or a busy host can delay a write or an election by any
 * time, so no short limit fits. The change waits while most managers are reachable, and fails soon when they are not.
 */
import type { Clock } from "../../base/clock.ts";
import {
  NO_LEADER_MESSAGE,
  NoMajorityError,
  SLOW_MANAGERS_MESSAGE,
} from "../../shared/cluster/not-leader.ts";

/** The wait without a majority, in which a restarting manager can return. Then the change fails with Docker's text. */
const MINORITY_MS_MAX = 5_000;
/** The whole wait. It ends a change on disks that hang. */
const WAIT_MS_MAX = 60_000;
/** A longer time between two checks counts as this long. A daemon that was paused has not read the others' data yet. */
const STEP_MS_MAX = 1_500;

/** One wait, which begins with this object. */
export class MajorityWait {
  readonly #clock: Clock;
  readonly #hasMajority: () => boolean;
  #checkedAt: number;
  #waitedMs = 0;
  #minorityMs = 0;

  constructor(clock: Clock, hasMajority: () => boolean) {
    this.#clock = clock;
    this.#hasMajority = hasMajority;
    this.#checkedAt = clock.monotonic();
  }

  /** Throws when the wait is over. */
  check(): void {
    const failure = this.failure();
    if (failure !== undefined) throw failure;
  }

  /** The error when the wait is over. Call it about once a second, or more often. */
  failure(): NoMajorityError | undefined {
    const now = this.#clock.monotonic();
    const stepMs = Math.min(now - this.#checkedAt, STEP_MS_MAX);
    this.#checkedAt = now;
    this.#waitedMs += stepMs;
    this.#minorityMs = this.#hasMajority() ? 0 : this.#minorityMs + stepMs;
    if (this.#minorityMs > MINORITY_MS_MAX) return new NoMajorityError(NO_LEADER_MESSAGE);
    return this.#waitedMs > WAIT_MS_MAX ? new NoMajorityError(SLOW_MANAGERS_MESSAGE) : undefined;
  }
}
