/** Runs `stop-step.ts` for one task: feeds it events and carries out its effects. */

import { failHard, unreachable } from "../../../base/assert.ts";
import { type Clock, delay } from "../../../base/clock.ts";
import { isTerminal, type TaskStatus } from "../../../shared/cluster/objects.ts";
import { stopGraceMsOf } from "../../../shared/cluster/tasks/stop-times.ts";
import type { ContainerState } from "../../engine/engine.ts";
import type { TaskProcessReader } from "./processes.ts";
import type { TaskView } from "./step.ts";
import {
  isDrained,
  isHiding,
  NOT_STOPPING,
  type StopEffect,
  type StopEvent,
  type StopWorld,
  step,
  waitedMsOf,
} from "./stop-step.ts";
import { draining } from "./task-status.ts";
import type { TrafficWatch } from "./traffic-watch.ts";

/** The interval at which a wait for the grace period checks the task. */
const GRACE_POLL_MS = 100;

export interface TaskStopComponents {
  readonly machine: Pick<StopWorld, "task" | "status" | "isLast">;
  readonly traffic: TrafficWatch;
  readonly processes: TaskProcessReader;
  readonly clock: Clock;
  /** Ends all waits. */
  readonly signal: AbortSignal;
  /** When an earlier daemon saw the task begin to drain, in milliseconds since 1970. */
  readonly drainingSince: number | undefined;
  readonly setStatus: (status: TaskStatus) => void;
  /** A wait is over. */
  readonly onOver: () => void;
  /** `drainingSince` or `isClosed` has changed. */
  readonly onChange: () => void;
  /** Resolves when the kernel has rules for the present facts. */
  readonly untilApplied: () => Promise<void>;
  /** The connections are done, or their time is over. */
  readonly onDrained: (durationMs: number) => void;
}

export class TaskStop {
  readonly #components: TaskStopComponents;
  #state = NOT_STOPPING;
  #container: ContainerState | undefined;

  constructor(components: TaskStopComponents) {
    this.#components = components;
  }

  /** The task's host-mode ports accept no new connections. */
  get isClosed(): boolean {
    const { drain } = this.#state;
    return drain.phase !== "none" && drain.isClosed;
  }

  /** The start of the drain, in milliseconds since 1970. */
  get drainingSince(): number | undefined {
    return this.#state.start?.wall;
  }

  /** The time between the stop signal and the kill. */
  get stopGraceMs(): number {
    return this.#state.hasHadGrace ? 0 : stopGraceMsOf(this.#components.machine.task);
  }

  /** Begins the waits that are due, and returns what they allow. */
  check(container: ContainerState | undefined): Pick<TaskView, "hiding" | "drained"> {
    const pid = container?.pid;
    this.#container = container;
    this.#feed({ kind: "check", pid });
    const world = this.#world();
    return { hiding: isHiding(this.#state, world), drained: isDrained(this.#state, world, pid) };
  }

  /**
   * Waits for the grace period or the task's end, unless the process handles its stop signal. The task serves or works
   * meanwhile. If it is known to ignore the signal, the stop then kills it at once.
   */
  async useGrace(pid: number): Promise<void> {
    const { machine, clock, signal } = this.#components;
    if (machine.status.unhealthy === true) return;
    const endsAt = clock.monotonic() + this.stopGraceMs;
    let handles: boolean | undefined;
    while (clock.monotonic() < endsAt) {
      handles ??= await this.#handlesSignal(pid);
      if (handles === true || signal.aborted || this.#container?.pid !== pid) return;
      await this.#delay("grace", GRACE_POLL_MS);
    }
    if (handles === false) this.#feed({ kind: "grace over" });
  }

  #world(): StopWorld {
    const { machine, clock, drainingSince } = this.#components;
    const { task, status, isLast } = machine;
    const now = { monotonic: clock.monotonic(), wall: clock.now() };
    return { now, task, status, isLast, drainingSince };
  }

  #feed(event: StopEvent): void {
    if (this.#components.signal.aborted) return;
    const { state, effects } = step(this.#state, event, this.#world());
    this.#state = state;
    for (const effect of effects) void this.#apply(effect).catch(failHard);
  }

  async #apply(effect: StopEffect): Promise<void> {
    const { machine, traffic, signal, setStatus, onChange } = this.#components;
    const waitedMs = waitedMsOf(this.#state, this.#world());
    switch (effect.kind) {
      case "wait for hiding":
        await this.#delay("hiding", effect.timeoutMs);
        return this.#feed({ kind: "hiding over" });
      case "renew": {
        const { pid, timeoutMs } = effect;
        const limits = { timeoutMs, waitedMs };
        await Promise.all([
          traffic.untilRenewed(pid, machine.task, limits, this.#showConnections, signal),
          this.useGrace(pid),
        ]);
        return this.#feed({ kind: "renewed" });
      }
      case "close ports":
        onChange();
        await this.#components.untilApplied();
        return this.#feed({ kind: "closed" });
      case "drain": {
        const { pid, timeoutMs } = effect;
        const limits = { timeoutMs, waitedMs };
        await traffic.untilDrained(pid, machine.task, limits, this.#showConnections, signal);
        return this.#feed({ kind: "drained" });
      }
      case "let finish":
        await this.useGrace(effect.pid);
        return this.#feed({ kind: "finish over" });
      case "store start":
        return onChange();
      case "report renewed":
        return setStatus({ ...machine.status, renewed: true });
      case "report duration":
        return this.#components.onDrained(effect.durationMs);
      case "continue":
        return this.#components.onOver();
      default:
        return unreachable(effect);
    }
  }

  /** Undefined if the kernel does not show it, or if the process has ended before the Engine reports that. */
  async #handlesSignal(pid: number): Promise<boolean | undefined> {
    const { processes } = this.#components;
    const { stopSignal, containerID = "" } = this.#container ?? {};
    const handles = await processes.handles(pid, stopSignal);
    return processes.runsIn(pid, containerID) ? handles : undefined;
  }

  #delay(name: string, delayMs: number): Promise<void> {
    const { clock, signal } = this.#components;
    return delay(clock, name, delayMs, signal).catch(() => {});
  }

  readonly #showConnections = (count: number): void => {
    const { machine, setStatus } = this.#components;
    if (!isTerminal(machine.status.state)) setStatus(draining(machine.status, count));
  };
}
