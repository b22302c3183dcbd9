import type { Clock, Timer } from "../../../base/clock.ts";
import { Reconciler } from "../../../base/lifecycle.ts";

/** Runs one pass at a time, at the earliest time that was requested. */
export class ScheduledLoop {
  readonly #clock: Clock;
  readonly #name: string;
  readonly #loop: Reconciler;
  #due: { readonly at: number; readonly timer: Timer } | undefined;
  #isStopped = false;

  /** `name`: of its timer. A failed pass is repeated. */
  constructor(
    clock: Clock,
    name: string,
    pass: () => Promise<void>,
    onError: (error: unknown) => void,
  ) {
    this.#clock = clock;
    this.#name = name;
    this.#loop = new Reconciler({ pass, onError });
  }

  /** `at`: a time on the monotonic clock. Infinity requests nothing. */
  runAt(at: number): void {
    if (this.#isStopped || at >= (this.#due?.at ?? Infinity)) return;
    this.#due?.timer.cancel();
    this.#due = undefined;
    const delayMs = at - this.#clock.monotonic();
    if (delayMs <= 0) return this.#loop.markDirty();
    const timer = this.#clock.timer(this.#name, delayMs, () => {
      this.#due = undefined;
      this.#loop.markDirty();
    });
    this.#due = { at, timer };
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    this.#due?.timer.cancel();
    await this.#loop.stop();
  }
}
