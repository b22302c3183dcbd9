/**
 * Finds out that the Engine is stopping. It announces that nowhere: the first sign is a stop signal that no daemon has
 * asked for. It would still start containers then, and the next Engine would end them again.
 */
import { type Clock, delay } from "../../../base/clock.ts";
import type { Engine } from "../../engine/engine.ts";
import { Backoff } from "../backoff.ts";
import type { FactReader, FactWriter } from "../facts.ts";
import type { StopCause } from "./step.ts";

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

export interface StopSignalComponents {
  readonly facts: FactReader;
  readonly engineStop: Pick<EngineStop, "check" | "isStopping">;
}

/**
 * Finds out whether a user or a stopping Engine has sent a task's stop signal. The Engine's event is the same for both.
 * But a stopping Engine accepts no further client, so the signal was a user's if the same Engine accepts one afterwards.
 */
export class StopSignal {
  readonly #components: StopSignalComponents;
  /** `open`: the Engine has neither accepted a client nor ended. */
  #state: "none" | "open" | "command" | "interruption" = "none";

  constructor(components: StopSignalComponents) {
    this.#components = components;
  }

  /** The cause of the last signal. A task whose Engine accepts no client is interrupted. */
  get cause(): StopCause | undefined {
    if (this.#state === "none") return undefined;
    return this.#state === "command" ? "command" : "interruption";
  }

  /** The container got a stop signal that no daemon has asked for. */
  note(): void {
    this.#state = "open";
    this.#components.engineStop.check();
    void this.judge();
  }

  /** Waits for the Engine's answer to an open question. Call it again when the Engine's state changes. */
  async judge(): Promise<void> {
    const { facts, engineStop } = this.#components;
    if (this.#state !== "open") return;
    if (facts.now.engineContact.state !== "answers") this.#state = "interruption";
    else if (!(await engineStop.isStopping()) && this.#state === "open") this.#state = "command";
  }
}
