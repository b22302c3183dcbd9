/**
 * Measures the time that this process has lost to a busy loop, a busy processor or a suspended machine. The messages of
 * that time wait to be read, so it must not count as silence.
 */
import type { Clock, Timer } from "../../../base/clock.ts";

/**
 * A stall is measured too short by up to one tick, because it begins between two ticks. A node's grace period is longer than
 * its heartbeat's period and a tick.
 */
const TICK_MS = 1_000;
/** The same after a late tick. A busy process has many short stalls, and long ticks miss most of them. */
const BUSY_TICK_MS = 250;
/** The process counts as busy for this time after a late tick. */
const BUSY_MS = 30_000;
/** Tolerated delay of timers. An idle process has shorter ones, as during an audit of the kernel's state. */
const TOLERANCE_MS = 100;
/** A timer may fire this much too early. */
const EARLY_MS = 20;

export class StallMeter {
  readonly #clock: Clock;
  #timer: Timer | undefined;
  #dueAt = 0;
  #lostMs = 0;
  #busyUntil: number;

  constructor(clock: Clock) {
    this.#clock = clock;
    this.#busyUntil = clock.monotonic() + BUSY_MS;
    this.#arm();
  }

  /** Lost milliseconds since the start. Only differences are meaningful. */
  lostMs(): number {
    const lateMs = this.#lateMs();
    return this.#lostMs + (lateMs > TOLERANCE_MS ? lateMs : 0);
  }

  stop(): void {
    this.#timer?.cancel();
  }

  #arm(): void {
    const now = this.#clock.monotonic();
    const tickMs = now < this.#busyUntil ? BUSY_TICK_MS : TICK_MS;
    // The timer fires together with other timers.
    this.#dueAt = (Math.floor((now + EARLY_MS) / tickMs) + 1) * tickMs;
    const tick = () => {
      if (this.#lateMs() > TOLERANCE_MS) this.#busyUntil = this.#clock.monotonic() + BUSY_MS;
      this.#lostMs = this.lostMs();
      this.#arm();
    };
    this.#timer = this.#clock.timer("stall meter", this.#dueAt - now, tick, "quarter");
  }

  #lateMs(): number {
    return this.#clock.monotonic() - this.#dueAt;
  }
}
