/** Runs `end-step.ts` for one task, and finds the sender of a stop signal. */
import type { ContainerState } from "../../engine/engine.ts";
import type { FactReader } from "../facts.ts";
import {
  causeOf,
  type EndEvent,
  endStep,
  endsWithEngineOrHost,
  NOT_ENDING,
  type StopCause,
} from "./end-step.ts";
import type { EngineStop } from "./engine-stop.ts";
import type { Interruptions } from "./interruptions.ts";

export interface TaskEndComponents {
  readonly facts: FactReader;
  readonly engineStop: Pick<EngineStop, "check" | "isStopping">;
  readonly interruptions: Pick<Interruptions, "recordOf">;
}

export class TaskEnd {
  readonly #components: TaskEndComponents;
  readonly #taskID: string;
  #state = NOT_ENDING;

  constructor(components: TaskEndComponents, taskID: string) {
    this.#components = components;
    this.#taskID = taskID;
  }

  get isWithEngineOrHost(): boolean {
    const { isEngineStopping, engineContact, engineDescription, silent } =
      this.#components.facts.now;
    return endsWithEngineOrHost(this.#state, {
      isEngineStopping,
      isEngineAway: engineContact.state === "away" && engineDescription?.keepsContainers !== true,
      isSilent: silent.has(this.#taskID),
    });
  }

  causeOf(container: ContainerState | undefined): StopCause | undefined {
    return causeOf(this.#state, container && this.#components.interruptions.recordOf(container));
  }

  feed(event: EndEvent): void {
    this.#state = endStep(this.#state, event);
    if (event.kind === "stop signal" && !event.mustStop) this.#components.engineStop.check();
  }

  /** Waits for the Engine's answer after a stop signal. Call it again when the Engine's state changes. */
  async findSender(): Promise<void> {
    const { facts, engineStop } = this.#components;
    if (this.#state.sender !== "unknown") return;
    if (facts.now.engineContact.state !== "answers") this.feed({ kind: "Engine away" });
    else if (!(await engineStop.isStopping())) this.feed({ kind: "Engine accepts a client" });
  }
}
