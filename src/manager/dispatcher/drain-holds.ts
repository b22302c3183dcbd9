/** Keeps the holds of stopping tasks between the dispatcher's passes, with a timer for the next one that ends. */
import type { Clock, Timer } from "../../base/clock.ts";
import type { TaskID } from "../../base/ids.ts";
import type { Logger } from "../../base/logger.ts";
import {
  type HoldFacts,
  type Holds,
  heldTasks,
  nextHoldDeadline,
  overdueTasks,
  planHolds,
  releasedTasks,
} from "./drain.ts";

export interface DrainHoldsComponents {
  readonly clock: Clock;
  readonly log: Logger;
  /** A hold may have ended without an event. */
  readonly onDue: () => void;
}

export class DrainHolds {
  readonly #components: DrainHoldsComponents;
  #holds: Holds = new Map();
  #timer: Timer | undefined;

  constructor(components: DrainHoldsComponents) {
    this.#components = components;
  }

  /** Tasks that may have got the order to stop. */
  get released(): ReadonlySet<TaskID> {
    return releasedTasks(this.#holds);
  }

  /** Whether a task waits for the confirmation of a node. */
  get isHolding(): boolean {
    return heldTasks(this.#holds).size > 0;
  }

  /** Returns the tasks that must not stop yet, and those that may from now on. */
  update(facts: Omit<HoldFacts, "now">): {
    readonly held: ReadonlySet<TaskID>;
    readonly released: readonly TaskID[];
  } {
    const before = heldTasks(this.#holds);
    const now = this.#components.clock.monotonic();
    this.#holds = planHolds(this.#holds, { ...facts, now });
    this.#armTimer({ ...facts, now });
    const held = heldTasks(this.#holds);
    return { held, released: [...before].filter((taskID) => !held.has(taskID)) };
  }

  stop(): void {
    this.#timer?.cancel();
  }

  #armTimer(facts: Pick<HoldFacts, "now" | "expectedUntil">): void {
    const { clock, log, onDue } = this.#components;
    this.#timer?.cancel();
    const deadline = nextHoldDeadline(this.#holds, facts);
    if (deadline === undefined) return;
    this.#timer = clock.timer("hold", deadline - facts.now, () => {
      const tasks = overdueTasks(this.#holds, clock.monotonic());
      if (tasks.length > 0) {
        log.warn("tasks stop without the confirmation of every node", { tasks });
      }
      onDue();
    });
  }
}
