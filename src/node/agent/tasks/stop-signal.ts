/**
 * Finds out whether a user or a stopping Engine has sent a task's stop signal. The Engine's event is the same for both.
 * But a stopping Engine accepts no further client, so the signal was a user's if the same Engine accepts one afterwards.
 */
import type { FactReader } from "../facts.ts";
import type { EngineStop } from "./engine-stop.ts";
import type { StopCause } from "./step.ts";

export interface StopSignalComponents {
  readonly facts: FactReader;
  readonly engineStop: Pick<EngineStop, "check" | "isStopping">;
}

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
