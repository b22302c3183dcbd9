/**
 * Time as a component, so that tests do not wait and protocols can be replayed. Timers have names: `pending()` of a
 * fake clock shows what a program waits for.
 */
export interface Timer {
  cancel(): void;
}

export interface Clock {
  /** Milliseconds since the Unix epoch, for texts and stored times. It can jump. */
  now(): number;
  /** Milliseconds that never go back, for measurements and deadlines. */
  monotonic(): number;
  /** Calls `callback` once after `delayMs`. The timer does not keep the process alive by itself. */
  timer(name: string, delayMs: number, callback: () => void): Timer;
}

/** The longest delay of a Node.js timer. With a longer one the timer fires at once. */
export const TIMEOUT_MS_MAX = 2 ** 31 - 1;

export const systemClock: Clock = {
  now: () => Date.now(),
  monotonic: () => performance.now(),
  timer(_name, delayMs, callback) {
    let handle: NodeJS.Timeout;
    const wait = (leftMs: number) => {
      const stepMs = Math.min(leftMs, TIMEOUT_MS_MAX);
      handle = setTimeout(() => (leftMs > stepMs ? wait(leftMs - stepMs) : callback()), stepMs);
      handle.unref();
    };
    // Node.js warns about a negative delay.
    wait(Math.max(0, delayMs));
    return { cancel: () => clearTimeout(handle) };
  },
};

/** Resolves after `delayMs`, or rejects with the signal's reason if it is aborted first. */
export function delay(clock: Clock, name: string, delayMs: number, signal?: AbortSignal) {
  return new Promise<void>((resolve, reject) => {
    signal?.throwIfAborted();
    const timer = clock.timer(name, delayMs, () => {
      signal?.removeEventListener("abort", onAbort);
      resolve();
    });
    function onAbort() {
      timer.cancel();
      reject(signal?.reason);
    }
    signal?.addEventListener("abort", onAbort, { once: true });
  });
}

/** Whether the work was done in time. Rejects if the work rejects. */
export async function within(
  clock: Clock,
  delayMs: number,
  work: Promise<unknown>,
): Promise<boolean> {
  const late = Promise.withResolvers<boolean>();
  const timer = clock.timer("within", delayMs, () => late.resolve(false));
  try {
    return await Promise.race([work.then(() => true), late.promise]);
  } finally {
    timer.cancel();
  }
}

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
