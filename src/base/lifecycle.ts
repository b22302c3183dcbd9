import { setImmediate } from "node:timers/promises";
import { type Clock, systemClock, type Timer } from "./clock.ts";
import { messageOf } from "./errors.ts";

/** A repeated identical failure is reported at most this often. */
const REPORT_AGAIN_MS = 60_000;

/** Something that runs until it is stopped. `stop()` resolves when all of it has ended. It can be called twice. */
export interface Startable {
  start(): void | Promise<void>;
  stop(): Promise<void>;
}

/** Stops all of them, one after another. After a failure it continues, and rejects with the first one. */
export async function stopAll(stops: readonly (() => unknown)[]): Promise<void> {
  const failures: unknown[] = [];
  for (const stop of stops) {
    try {
      await stop();
    } catch (error) {
      failures.push(error);
    }
  }
  if (failures.length > 0) throw failures[0];
}

/**
 * The loop of every reconciler. Events mark it dirty, and one pass runs at a time. Marks during a pass cause one more
 * pass. A failed pass is reported and repeated after `retryMs`.
 */
export class Reconciler {
  /** The last failure and when it was reported. Undefined after a successful pass. */
  #failure: { readonly text: string; readonly reportedAt: number } | undefined;
  readonly #pass: () => Promise<void>;
  readonly #onError: (error: unknown) => void;
  readonly #retryMs: number;
  readonly #clock: Clock;
  #dirty = false;
  #stopped = false;
  #running: Promise<void> | undefined;
  #retry: Timer | undefined;

  constructor(init: {
    readonly pass: () => Promise<void>;
    readonly onError: (error: unknown) => void;
    readonly retryMs?: number;
    /** The system's clock if absent. */
    readonly clock?: Clock;
  }) {
    this.#clock = init.clock ?? systemClock;
    this.#pass = init.pass;
    this.#onError = init.onError;
    this.#retryMs = init.retryMs ?? 1_000;
  }

  markDirty(): void {
    if (this.#stopped) return;
    this.#dirty = true;
    this.#running ??= this.#run();
  }

  /** Resolves when no pass runs or is about to start. */
  async idle(): Promise<void> {
    while (this.#running !== undefined) await this.#running;
  }

  async stop(): Promise<void> {
    this.#stopped = true;
    this.#retry?.cancel();
    await this.idle();
  }

  async #run(): Promise<void> {
    while (this.#dirty && !this.#stopped) {
      // Waits for another turn of the event loop. The marks of several events then share a pass, and sockets are served
      // between two passes.
      await setImmediate();
      if (this.#stopped) break;
      this.#dirty = false;
      try {
        await this.#pass();
        this.#failure = undefined;
      } catch (error) {
        this.#report(error);
        this.#retry?.cancel();
        this.#retry = this.#clock.timer("reconcile again", this.#retryMs, () => this.markDirty());
      }
    }
    this.#running = undefined;
  }

  #report(error: unknown): void {
    const [text, now] = [messageOf(error), this.#clock.monotonic()];
    const known = this.#failure;
    if (known?.text === text && now - known.reportedAt < REPORT_AGAIN_MS) return;
    this.#failure = { text, reportedAt: now };
    this.#onError(error);
  }
}
