/** Events as in the Engine: a reader that returns also gets those that it has missed. */
import type { EngineEvent } from "../engine.ts";

/** As many as the Engine keeps. */
const EVENTS_KEPT_MAX = 256;

export class FakeEvents {
  readonly #kept: EngineEvent[] = [];
  /** Number of dropped events. */
  #forgotten = 0;
  /** Number of events that readers have taken. */
  #position = 0;
  #generation = 0;
  #wake = Promise.withResolvers<void>();

  emit(event: EngineEvent): void {
    this.#kept.push(event);
    if (this.#kept.length > EVENTS_KEPT_MAX) {
      this.#kept.shift();
      this.#forgotten += 1;
    }
    this.#notify();
  }

  /** Ends all readers. */
  interrupt(): void {
    this.#generation += 1;
    this.#notify();
  }

  /** Events that no reader has taken. */
  missed(): readonly EngineEvent[] {
    const missed = this.#kept.slice(Math.max(0, this.#position - this.#forgotten));
    this.#position = this.#forgotten + this.#kept.length;
    return missed;
  }

  async *read(signal: AbortSignal): AsyncIterable<EngineEvent> {
    const generation = this.#generation;
    // The reader of a killed daemon may still wait here, so each reader has its own position.
    let position = this.#position;
    const onAbort = () => this.#notify();
    signal.addEventListener("abort", onAbort, { once: true });
    try {
      while (!signal.aborted && generation === this.#generation) {
        const event = this.#kept[Math.max(0, position - this.#forgotten)];
        if (event === undefined) {
          await this.#wake.promise;
          continue;
        }
        position = Math.max(position, this.#forgotten) + 1;
        this.#position = Math.max(this.#position, position);
        yield event;
      }
    } finally {
      signal.removeEventListener("abort", onAbort);
    }
  }

  #notify(): void {
    this.#wake.resolve();
    this.#wake = Promise.withResolvers<void>();
  }
}
