/**
 * Measures the time that this process has lost to a busy loop, a busy processor or a suspended machine. The messages of
 * that time wait to be read, so it must not count as silence.
 */
import type { Clock, Timer } from "../../../base/clock.ts";

/** A stall is measured too short by up to one tick, because it begins between two ticks. */
const TICK_MS = 250;
/** Tolerated delay of timers. An idle process has shorter ones, as during an audit of the kernel's state. */
const TOLERANCE_MS = 100;

export class StallMeter {
  readonly #clock: Clock;
  #timer: Timer | undefined;
  #dueAt = 0;
  #lostMs = 0;

  constructor(clock: Clock) {
    this.#clock = clock;
    this.#arm();
  }

  /** Lost milliseconds since the start. Only differences are meaningful. */
  lostMs(): number {
    const lateMs = this.#clock.monotonic() - this.#dueAt;
    return this.#lostMs + (lateMs > TOLERANCE_MS ? lateMs : 0);
  }

  stop(): void {
    this.#timer?.cancel();
  }

  #arm(): void {
    this.#dueAt = this.#clock.monotonic() + TICK_MS;
    this.#timer = this.#clock.timer("stall meter", TICK_MS, () => {
      this.#lostMs = this.lostMs();
      this.#arm();
    });
  }
}
