/**
 * Time as a component, so that tests do not wait and protocols can be replayed. Timers have names, so a test's
 * clock can show what a program waits for.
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

/** Keeps the process alive until it is disposed. Otherwise a process that awaits only the clock's timers would exit. */
export function keepProcessAlive(): Disposable {
  return setInterval(() => {}, TIMEOUT_MS_MAX);
}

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
