/** Waits until a starting task listens on its ports. */

import { failHard } from "../../../base/assert.ts";
import type { Task, TaskStatus } from "../../../shared/cluster/objects.ts";
import { targetPortsOf } from "../../../shared/cluster/ports/target-ports.ts";
import type { ContainerState } from "../../engine/engine.ts";
import { hostPortsOf, isOnOverlay } from "./container-config.ts";
import { servedKey } from "./task-status.ts";
import type { TrafficWatch } from "./traffic-watch.ts";

export interface ListeningWaitComponents {
  readonly machine: { readonly task: Task; readonly status: TaskStatus };
  readonly traffic: TrafficWatch;
  /** Ends the wait. */
  readonly signal: AbortSignal;
  readonly onOver: () => void;
  /** Called when a task with a health check listens. Its status does not show that. */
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

  /** Begins the wait if it is due. Returns whether the task may count as running, if its health check agrees. */
  check(container: ContainerState | undefined): boolean {
    const { machine, traffic, signal, onOver, onChange } = this.#components;
    const { task, status } = machine;
    const ports = targetPortsOf(task);
    if (status.state !== "starting" || container?.pid === undefined) return true;
    const { pid, health } = container;
    const isChecked = health !== "none";
    const isAwaited = awaitsListening(task, container);
    // A host-mode port gets clients as soon as the task listens, also before its check has passed.
    const followsCheck = isChecked && hostPortsOf(task).length === 0;
    if (followsCheck && !(isAwaited && health === "healthy")) return true;
    const exposedPorts = task.orchestration?.followsWorkers ? [] : exposedPortsOf(task, container);
    if (ports.length + exposedPorts.length === 0) return true;
    if (this.#phase === "none") {
      this.#phase = "waiting";
      const listening =
        ports.length > 0 && !followsCheck
          ? traffic.untilServed(pid, ports, signal)
          : traffic.untilOneServed(pid, [...ports.map(servedKey), ...exposedPorts], signal);
      void listening.then(() => {
        this.#phase = "done";
        onOver();
        if (isChecked) onChange();
      }, failHard);
    }
    return !isAwaited || this.isDone;
  }
}

/**
 * Whether the task has to listen before it runs. A health check takes the place of that, except for the early checks of a
 * release. Those can reach the temporary server with which a database creates its files, and which has no open port.
 */
function awaitsListening(task: Task, { health }: ContainerState): boolean {
  return health === "none" || task.isOfRelease === true;
}

/** The ports of its image, one of which shows that the task is ready. Published ports take their place. */
export function exposedPortsOf(
  task: Task,
  container: ContainerState | undefined,
): readonly string[] {
  if (container === undefined || !awaitsListening(task, container)) return [];
  return (targetPortsOf(task).length === 0 && isOnOverlay(task) && container.exposedPorts) || [];
}
