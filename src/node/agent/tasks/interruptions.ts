/** Finds the containers that were ended from outside while no daemon watched, as by a user, a shutdown or a power failure. */
import type { Logger } from "../../../base/logger.ts";
import type { ContainerState } from "../../engine/engine.ts";
import type { KeeperClient, TaskSignal } from "../../keeper/protocol.ts";
import type { EndRecord } from "./end-step.ts";
import { isStopSignal } from "./processes.ts";

/** The Engine gives this exit code to a container whose process it finds gone when it starts. */
const LOST_EXIT_CODE = 255;

export interface InterruptionsComponents {
  readonly keeper: Pick<KeeperClient, "followSignals">;
  readonly log: Logger;
}

export class Interruptions {
  readonly #components: InterruptionsComponents;
  #signals: ReadonlyMap<string, readonly TaskSignal[]> = new Map();
  /** IDs of the containers that had ended before this daemon's first list. */
  #endedBefore: ReadonlySet<string> | undefined;

  constructor(components: InterruptionsComponents) {
    this.#components = components;
  }

  /** Call it with each list of the Engine, before any task acts on it. Tasks do not depend on the keeper's answer. */
  async update(containers: readonly ContainerState[]): Promise<void> {
    const { keeper, log } = this.#components;
    this.#endedBefore ??= new Set(
      containers.filter(({ phase }) => phase === "exited").map(({ containerID }) => containerID),
    );
    try {
      this.#signals = Map.groupBy(await keeper.followSignals(), ({ taskID }) => taskID);
    } catch (error) {
      log.debug("the keeper does not report the signals of tasks", { error });
    }
  }

  recordOf({ taskID, containerID, exitCode, stopSignal }: ContainerState): EndRecord {
    const isOwnStop = (sent: TaskSignal) =>
      (sent.containerID ?? containerID) === containerID && isStopSignal(sent.signal, stopSignal);
    return {
      isLost: exitCode === LOST_EXIT_CODE && this.#endedBefore?.has(containerID) === true,
      signal: this.#signals.get(taskID)?.find(isOwnStop),
    };
  }
}
