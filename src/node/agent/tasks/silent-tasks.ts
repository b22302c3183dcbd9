/**
 * Finds tasks that have stopped serving while the Engine cannot report it. An Engine that is shutting down answers no request
 * and then ends its containers. A container that is stopped by hand closes its port at once, but may take long over its last
 * clients. In both cases new connections would be refused, so these tasks leave the mesh as soon as their sockets are gone.
 */

import type { Clock, Timer } from "../../../base/clock.ts";
import type { Task } from "../../../shared/cluster/objects.ts";
import { targetPortsOf } from "../../../shared/cluster/ports/target-ports.ts";
import { mustStop } from "../../../shared/protocol/assignment.ts";
import type { FactsOf, LocalTask } from "../facts.ts";
import { getsMeshTraffic } from "./container-config.ts";
import type { TaskProcessReader } from "./processes.ts";

/** Clients repeat a refused connection after a second. By then all nodes must know. */
const CHECK_MS = 100;
/** A task that still serves after this continues: many servers only reload their configuration at a signal. */
const SIGNALLED_MS = 10_000;
/**
 * The pause after a check is this many times its cost, so that checks take a tenth of a core at most. The quickest
 * check shows the cost of one task. Slower checks have only waited for a core, and longer pauses would leave clients
 * refused for longer.
 */
const PAUSE_FACTOR = 9;

export interface SilentTasksComponents {
  readonly facts: FactsOf<"SilentTasks">;
  readonly clock: Clock;
  readonly processes: TaskProcessReader;
}

export class SilentTasks {
  readonly #components: SilentTasksComponents;
  #timer: Timer | undefined;
  /** The Engine does not answer, so all tasks are checked. */
  #isEngineAway = false;
  /** Tasks whose container got a signal, with the time until which they are checked. */
  readonly #signalled = new Map<string, number>();
  /** The last signal of each task. */
  #signals: ReadonlyMap<string, number> = new Map();
  /** The duration of the quickest check, per task. */
  #taskMs = Number.POSITIVE_INFINITY;
  #isChecking = false;
  #isStopped = false;

  constructor(components: SilentTasksComponents) {
    this.#components = components;
    components.facts.watch(["tasks"], () => this.#onTasks());
    components.facts.watch(["engineContact"], () => this.#onEngineContact());
  }

  /** Marks running tasks as silent for good, although they serve: their host shuts down. */
  markSilent(isMeant: (task: Task) => boolean): void {
    this.#isStopped = true;
    this.#timer?.cancel();
    const running = [...this.#components.facts.now.tasks.values()].filter(
      (local) => isServing(local) && isMeant(local.task),
    );
    this.#set(new Set(running.map(({ task }) => task.id)));
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    this.#timer?.cancel();
  }

  #onEngineContact(): void {
    const isAway = this.#components.facts.now.engineContact.state === "away";
    const hasChanged = isAway !== this.#isEngineAway;
    this.#isEngineAway = isAway;
    if (hasChanged) this.#begin();
  }

  #onTasks(): void {
    const signals = new Map<string, number>();
    for (const { task, signalledAt } of this.#components.facts.now.tasks.values()) {
      if (signalledAt === undefined) continue;
      signals.set(task.id, signalledAt);
      // A task without published ports may never have listened. A task that must stop has left the mesh already.
      const isMeant = targetPortsOf(task).length > 0 && !mustStop(task.desiredState);
      if (isMeant && this.#signals.get(task.id) !== signalledAt) {
        this.#signalled.set(task.id, signalledAt + SIGNALLED_MS);
      }
    }
    const isNew = [...signals].some(([id, at]) => this.#signals.get(id) !== at);
    this.#signals = signals;
    if (isNew && this.#signalled.size > 0) this.#begin();
  }

  #begin(): void {
    if (this.#isChecking || this.#isStopped) return;
    this.#timer?.cancel();
    this.#isChecking = true;
    void this.#check();
  }

  /** Never rejects: sockets that cannot be read belong to a process that has ended. */
  async #check(): Promise<void> {
    const { facts, clock, processes } = this.#components;
    const startedAt = clock.monotonic();
    const silent = new Set<string>();
    const running = new Set<string>();
    let checked = 0;
    for (const local of facts.now.tasks.values()) {
      const { id } = local.task;
      const pid = local.status.containerStatus?.pid;
      if (pid === undefined || !isServing(local)) continue;
      running.add(id);
      if (!this.#isEngineAway && !this.#signalled.has(id)) continue;
      checked += 1;
      // One listening socket is enough: a task need not serve every port that its service publishes.
      const served = (await processes.sockets(pid).catch(() => undefined))?.served;
      // With live-restore nothing stops the task, so it may be one that has never listened.
      const mayBeStopping =
        facts.now.engineDescription?.keepsContainers !== true || this.#signalled.has(id);
      if (served === undefined || (served.size === 0 && mayBeStopping)) silent.add(id);
    }
    this.#isChecking = false;
    if (this.#isStopped) return;
    for (const [taskID, until] of this.#signalled) {
      const hasSurvivedSignal = !silent.has(taskID) && startedAt >= until;
      if (hasSurvivedSignal || !running.has(taskID)) this.#signalled.delete(taskID);
    }
    // The Engine may answer again since the check began.
    const isStillChecked = (id: string) => this.#isEngineAway || this.#signalled.has(id);
    this.#set(new Set([...silent].filter(isStillChecked)));
    if (!this.#isEngineAway && this.#signalled.size === 0) {
      this.#taskMs = Number.POSITIVE_INFINITY;
      return;
    }
    const pauseMs = this.#costOf(checked, clock.monotonic() - startedAt) * PAUSE_FACTOR;
    this.#timer = clock.timer("silent tasks", Math.max(CHECK_MS, pauseMs), () => this.#begin());
  }

  #costOf(checked: number, durationMs: number): number {
    if (checked === 0) return 0;
    this.#taskMs = Math.min(this.#taskMs, durationMs / checked);
    return this.#taskMs * checked;
  }

  #set(silent: ReadonlySet<string>): void {
    const { facts } = this.#components;
    const known = facts.now.silent;
    const isSame = silent.symmetricDifference(known).size === 0;
    if (!isSame) facts.set("silent", silent);
  }
}

function isServing({ task, status }: LocalTask): boolean {
  return status.state === "running" && getsMeshTraffic(task);
}
