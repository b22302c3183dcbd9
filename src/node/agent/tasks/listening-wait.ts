/** Waits until a starting task listens on its ports. */

import { failHard } from "../../../base/assert.ts";
import type { Task, TaskStatus } from "../../../shared/cluster/objects.ts";
import { targetPortsOf } from "../../../shared/cluster/ports/target-ports.ts";
import type { ContainerState } from "../../engine/engine.ts";
import { hostPortsOf, isOnOverlay } from "./container-config.ts";
import type { TrafficWatch } from "./traffic-watch.ts";

export interface ListeningWaitComponents {
  readonly machine: { readonly task: Task; readonly status: TaskStatus };
  readonly traffic: TrafficWatch;
  /** Ends the wait. */
  readonly signal: AbortSignal;
  readonly onOver: () => void;
  /** A task with a health check listens. Its status does not show that. */
  readonly onChange: () => void;
}

export class ListeningWait {
  readonly #components: ListeningWaitComponents;
  #phase: "none" | "waiting" | "done" = "none";

  constructor(components: ListeningWaitComponents) {
    this.#components = components;
  }

  /** The task listens on its ports, or the time limit for that is over. */
  get isDone(): boolean {
    return this.#phase === "done";
  }

  /** Begins the wait if it is due. Returns whether the task may count as running. It is always true with a health check. */
  check(container: ContainerState | undefined): boolean {
    const { machine, traffic, signal, onOver, onChange } = this.#components;
    const { task, status } = machine;
    const ports = targetPortsOf(task);
    const pid = container?.pid;
    const isChecked = container?.health !== "none";
    if (status.state !== "starting" || pid === undefined) return true;
    if (isChecked && hostPortsOf(task).length === 0) return true;
    const exposedPorts = task.orchestration?.followsWorkers ? [] : exposedPortsOf(task, container);
    if (ports.length + exposedPorts.length === 0) return true;
    if (this.#phase === "none") {
      this.#phase = "waiting";
      const listening =
        ports.length > 0
          ? traffic.untilServed(pid, ports, signal)
          : traffic.untilOneServed(pid, exposedPorts, signal);
      void listening.then(() => {
        this.#phase = "done";
        onOver();
        if (isChecked) onChange();
      }, failHard);
    }
    return isChecked || this.isDone;
  }
}

/** The ports of its image, one of which shows that the task is ready. Published ports and a health check take their place. */
export function exposedPortsOf(
  task: Task,
  container: ContainerState | undefined,
): readonly string[] {
  const hasNoOtherSign = container?.health === "none" && targetPortsOf(task).length === 0;
  return (hasNoOtherSign && isOnOverlay(task) && container.exposedPorts) || [];
}
