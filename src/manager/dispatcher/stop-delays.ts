/** Keeps the delays of stopping tasks between the dispatcher's passes, with a timer for the next one that ends. */
import type { Timer } from "../../base/clock.ts";
import type { TaskID } from "../../base/ids.ts";
import type { Snapshot } from "../store/store.ts";
import {
  type DelayFacts,
  type DelaysByTask,
  delayedTasks,
  nextDelayDeadline,
  overdueTasks,
  planDelays,
  unrecordedReleases,
} from "./delay-plan.ts";
import { ReleaseWriter, type ReleaseWriterComponents } from "./release-writer.ts";

export interface StopDelaysComponents extends ReleaseWriterComponents {
  /** A delay may have ended without an event. */
  readonly onDue: () => void;
}

export class StopDelays {
  readonly #components: StopDelaysComponents;
  readonly #writer: ReleaseWriter;
  #delays: DelaysByTask = new Map();
  #delayed: ReadonlySet<TaskID> = new Set();
  #timer: Timer | undefined;

  constructor(components: StopDelaysComponents) {
    this.#components = components;
    this.#writer = new ReleaseWriter(components);
  }

  /** Whether a task waits for the confirmation of a node. */
  get isDelaying(): boolean {
    return delayedTasks(this.#delays).size > 0;
  }

  /** Returns the tasks that must not stop yet, and those that may from now on. */
  update(
    snapshot: Snapshot,
    facts: Omit<DelayFacts, "now">,
  ): {
    readonly delayed: ReadonlySet<TaskID>;
    readonly released: readonly TaskID[];
  } {
    const before = this.#delayed;
    const now = this.#components.clock.monotonic();
    this.#delays = planDelays(this.#delays, { ...facts, now });
    this.#armTimer({ ...facts, now });
    const unrecorded = unrecordedReleases(this.#delays, snapshot);
    this.#writer.setDue(unrecorded);
    const delayed = new Set([...delayedTasks(this.#delays), ...unrecorded]);
    this.#delayed = delayed;
    return { delayed, released: [...before].filter((taskID) => !delayed.has(taskID)) };
  }

  stop(): Promise<void> {
    this.#timer?.cancel();
    return this.#writer.stop();
  }

  #armTimer(facts: Pick<DelayFacts, "now" | "expectedUntil">): void {
    const { clock, log, onDue } = this.#components;
    this.#timer?.cancel();
    const deadline = nextDelayDeadline(this.#delays, facts);
    if (deadline === undefined) return;
    this.#timer = clock.timer("stop delay", deadline - facts.now, () => {
      const tasks = overdueTasks(this.#delays, clock.monotonic());
      if (tasks.length > 0) {
        log.warn("tasks stop without the confirmation of every node", { tasks });
      }
      onDue();
    });
  }
}
