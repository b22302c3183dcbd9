/**
 * Finds out whether a task is a worker: its image exposes ports, and it listens on none. Queue workers often share the
 * image of their web server. An update's new tasks then need not wait for these ports.
 */

import { failHard } from "../../../../base/assert.ts";
import { type Clock, delay } from "../../../../base/clock.ts";
import { present } from "../../../../base/data/defined.ts";
import type { Task, TaskStatus } from "../../../../shared/cluster/objects.ts";
import type { ContainerState } from "../../../engine/engine.ts";
import { exposedPortsOf } from "../listening-wait.ts";
import type { TaskProcessReader } from "../processes.ts";
import type { FindingsChange } from "../task-status.ts";

/** A slow server looks like a worker until it listens. The pauses between the checks double, and the last one is this. */
const PAUSE_MS_MAX = 512_000;
const PAUSE_MS_MIN = 250;

export interface WorkerWatchComponents {
  readonly machine: { readonly task: Task; readonly status: TaskStatus };
  readonly processes: Pick<TaskProcessReader, "servers">;
  readonly clock: Clock;
  /** Ends the watch. */
  readonly signal: AbortSignal;
  readonly setFindings: (change: FindingsChange) => void;
}

export class WorkerWatch {
  readonly #components: WorkerWatchComponents;
  #hasBegun = false;

  constructor(components: WorkerWatchComponents) {
    this.#components = components;
  }

  /** For the report that the task runs, on which the update's next turn depends. The first check follows it. */
  findingsAtStart(container: ContainerState | undefined): FindingsChange {
    const { task } = this.#components.machine;
    const hasPorts = exposedPortsOf(task, container).length > 0;
    return present({ isWorker: hasPorts && task.orchestration?.followsWorkers });
  }

  /** Begins the watch when the task runs. */
  check(container: ContainerState | undefined): void {
    const { task, status } = this.#components.machine;
    if (this.#hasBegun || status.state !== "running" || container?.pid === undefined) return;
    const ports = exposedPortsOf(task, container);
    if (ports.length === 0) return;
    this.#hasBegun = true;
    void this.#watch(container.pid, ports).catch(failHard);
  }

  async #watch(pid: number, ports: readonly string[]): Promise<void> {
    const { machine, processes, clock, signal, setFindings } = this.#components;
    for (let pauseMs = PAUSE_MS_MIN; ; pauseMs *= 2) {
      const servers = await processes.servers(pid);
      if (signal.aborted || machine.status.state !== "running") return;
      const isWorker = servers !== undefined && !ports.some((port) => servers.served.has(port));
      setFindings({ isWorker: isWorker || undefined });
      if (!isWorker || pauseMs > PAUSE_MS_MAX) return;
      await delay(clock, "worker", pauseMs, signal).catch(() => {});
    }
  }
}
