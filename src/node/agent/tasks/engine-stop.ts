/**
 * Finds out that the Engine is stopping. It announces that nowhere: the first sign is a stop signal that no daemon has
 * asked for. It would still start containers then, and the next Engine would end them again.
 */
import { type Clock, delay } from "../../../base/clock.ts";
import type { Engine } from "../../engine/engine.ts";
import { Backoff } from "../backoff.ts";
import type { FactWriter } from "../facts.ts";

export interface EngineStopComponents {
  readonly facts: FactWriter<"isEngineStopping">;
  readonly engine: Pick<Engine, "acceptsClients">;
  readonly clock: Clock;
}

export class EngineStop {
  readonly #components: EngineStopComponents;
  readonly #signal: AbortSignal;
  #asking: Promise<void> | undefined;
  #isWatching = false;

  constructor(components: EngineStopComponents, signal: AbortSignal) {
    this.#components = components;
    this.#signal = signal;
  }

  /** Asks the Engine, and again until it accepts clients. */
  check(): void {
    if (this.#isWatching) void this.#ask();
    else void this.#watch();
  }

  /** Waits for the answer to an open question. */
  async isStopping(): Promise<boolean> {
    await this.#asking;
    return this.#components.facts.now.isEngineStopping;
  }

  async #watch(): Promise<void> {
    const { clock, facts } = this.#components;
    const backoff = new Backoff();
    this.#isWatching = true;
    while (!this.#signal.aborted) {
      await this.#ask();
      if (!facts.now.isEngineStopping) break;
      await delay(clock, "engine stop", backoff.next(), this.#signal).catch(() => {});
    }
    this.#isWatching = false;
  }

  #ask(): Promise<void> {
    const { facts, engine } = this.#components;
    return (this.#asking ??= engine.acceptsClients().then((accepts) => {
      this.#asking = undefined;
      if (!this.#signal.aborted) facts.set("isEngineStopping", !accepts);
    }));
  }
}
