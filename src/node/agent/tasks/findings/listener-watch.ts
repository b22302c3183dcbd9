/**
 * Finds the target ports on which a task listens, from the moment at which it could count as running until it must stop.
 * The first finding becomes part of the report that the task runs, so a healthy task costs no further report.
 */

import { failHard } from "../../../../base/assert.ts";
import { type Clock, delay } from "../../../../base/clock.ts";
import { defined } from "../../../../base/data/defined.ts";
import {
  isTerminal,
  type Listening,
  type Task,
  type TaskFindings,
  type TaskStatus,
} from "../../../../shared/cluster/objects.ts";
import { missedPorts } from "../../../../shared/cluster/ports/missed-ports.ts";
import { portCount } from "../../../../shared/cluster/ports/port-ranges.ts";
import { targetPortsOf } from "../../../../shared/cluster/ports/target-ports.ts";
import { sameValue } from "../../../../shared/cluster/same-value.ts";
import { portKey } from "../../../../shared/mesh/mesh.ts";
import { mustStop } from "../../../../shared/protocol/assignment.ts";
import type { ContainerState } from "../../../engine/engine.ts";
import type { TaskProcessReader } from "../processes.ts";
import type { FindingsChange } from "../task-status.ts";
import type { TrafficWatch } from "../traffic-watch.ts";
import { boundPortsOf, comparePorts } from "./port-comparison.ts";

/** The pause between two checks of a task that listens on all of its target ports. It is also the longest of others. */
export const STEADY_READ_MS = 30_000;
/** The pause while a port is unserved, as a share of the time since the last change. It is PAUSE_MS_MIN at least. */
const GROWTH = 0.05;
const PAUSE_MS_MIN = 250;
/** The time that a port has to stay closed before that counts. Some programs close their socket for a moment, as in a reload. */
export const CONFIRM_MS = 2_000;
/**
 * The number of changes after which a task counts as opening ports on demand. It is then checked seldom, since each change
 * is stored.
 */
export const CHANGES_MAX = 20;
export const RESTLESS_MS = 600_000;
/** The time within which the Engine reports an exit. After it, a task with unreadable sockets counts as running. */
export const EXIT_MS_MAX = 15_000;
/** The time within which an opened port counts as part of the program's start. */
const START_MS_MAX = 900_000;

export interface ListenerWatchComponents {
  readonly machine: {
    readonly task: Task;
    readonly status: TaskStatus;
    readonly assigned: boolean;
  };
  readonly processes: Pick<TaskProcessReader, "servers">;
  readonly traffic: Pick<TrafficWatch, "redirect">;
  readonly clock: Clock;
  /** Ends the watch. */
  readonly signal: AbortSignal;
  readonly setFindings: (change: FindingsChange) => void;
  /** The result of `check` may have changed. */
  readonly onFound: () => void;
}

export class ListenerWatch {
  readonly #components: ListenerWatchComponents;
  /** Aborts the checks of the present ports. Undefined until they begin. */
  #watching: AbortController | undefined;
  #hasLooked = false;
  /** The target ports whose packets go to another address of the task, as "tcp/80". */
  readonly #redirected = new Set<string>();
  #listening: Listening | undefined;
  /** The time of the container's start, by the monotonic clock. Unknown if an earlier daemon has started the container. */
  #startedAt: number | undefined;

  constructor(components: ListenerWatchComponents) {
    this.#components = components;
  }

  /** The findings for the report that the task runs. */
  get findings(): TaskFindings {
    return defined({ listening: this.#listening });
  }

  noteStart(): void {
    this.#startedAt = this.#components.clock.monotonic();
  }

  /**
   * Begins the watch if it is due. Returns whether the task may count as running. `isReady`: the usual wait for its ports
   * is over.
   */
  check(container: ContainerState | undefined, isReady: boolean): boolean {
    const { task, status } = this.#components.machine;
    const pid = container?.pid;
    if (pid === undefined || targetPortsOf(task).length === 0) return isReady;
    const isHealthy = container?.health === "none" || container?.health === "healthy";
    const isDue = status.state === "running" || (status.state === "starting" && isHealthy);
    if (isReady && isDue && this.#watching === undefined) {
      this.#watching = new AbortController();
      const signal = AbortSignal.any([this.#components.signal, this.#watching.signal]);
      void this.#watch(pid, signal).catch(failHard);
    }
    const mayRun = task.orchestration?.awaitedPorts?.mayRun === true || !this.#lacksAwaitedPorts();
    return isReady && this.#hasLooked && mayRun;
  }

  /** Begins the checks again, because the service publishes other ports. */
  repeat(): void {
    const { machine, setFindings } = this.#components;
    this.#watching?.abort();
    this.#watching = undefined;
    this.#hasLooked = false;
    this.#listening = undefined;
    // The task may have listened on a new port since its start.
    if (machine.status.state === "running") this.#startedAt = undefined;
    const hasNone = targetPortsOf(machine.task).length === 0;
    if (hasNone && machine.status.findings?.listening) setFindings({ listening: undefined });
  }

  #lacksAwaitedPorts(): boolean {
    return missedPorts(this.#components.machine.task, this.#listening).length > 0;
  }

  async #watch(pid: number, signal: AbortSignal): Promise<void> {
    const { clock } = this.#components;
    const first = await this.#firstLook(pid, signal);
    if (this.#mustEndWatch(signal)) return;
    this.#hasLooked = true;
    this.#accept(first);
    let changedAt = clock.monotonic();
    for (let changes = 0; ;) {
      await this.#pause(this.#pauseMs(changes, changedAt), signal);
      if (this.#mustEndWatch(signal)) return;
      const change = await this.#findChange(pid, signal);
      if (this.#mustEndWatch(signal)) return;
      if (change === undefined) continue;
      this.#accept(change);
      changes += 1;
      changedAt = clock.monotonic();
    }
  }

  /**
   * The first look at the task's sockets. A program that has just crashed has no sockets. It must not count as running,
   * because the old task would then stop.
   */
  async #firstLook(pid: number, signal: AbortSignal): Promise<Listening | undefined> {
    const { task, status } = this.#components.machine;
    const found = await this.#look(pid);
    const isAwaited = status.state === "starting" && task.orchestration?.awaitedPorts !== undefined;
    if (found !== undefined || !isAwaited) return found;
    await this.#pause(EXIT_MS_MAX, signal);
    return await this.#look(pid);
  }

  #pauseMs(changes: number, changedAt: number): number {
    const now = this.#components.clock.monotonic();
    if (changes >= CHANGES_MAX && !this.#lacksAwaitedPorts()) return RESTLESS_MS;
    // The checks of all healthy tasks fall together, so that they wake an idle daemon only once.
    if (!this.#listening?.unserved.length) return STEADY_READ_MS - (now % STEADY_READ_MS);
    return Math.min(STEADY_READ_MS, Math.max(PAUSE_MS_MIN, (now - changedAt) * GROWTH));
  }

  async #findChange(pid: number, signal: AbortSignal): Promise<Listening | undefined> {
    const { afterMs: _afterMs, ...known } = this.#listening ?? {};
    const found = await this.#look(pid);
    if (found === undefined || sameValue(found, known)) return undefined;
    if (servesMore(found, this.#listening)) return found;
    await this.#pause(CONFIRM_MS, signal);
    return sameValue(found, await this.#look(pid)) ? found : undefined;
  }

  /** Reads the task's sockets. Undefined if the sockets cannot be read. */
  async #look(pid: number): Promise<Listening | undefined> {
    const { machine, processes, traffic } = this.#components;
    const servers = await processes.servers(pid);
    if (servers === undefined) return undefined;
    const listeners = [...servers.listeners];
    for (const bound of boundPortsOf(machine.task, servers.listeners)) {
      const { protocol, port, meshAddress: address } = bound;
      const key = portKey(protocol, port);
      if (!this.#redirected.has(key) && !(await traffic.redirect(pid, bound))) continue;
      this.#redirected.add(key);
      listeners.push({ protocol, port, address });
    }
    return comparePorts(machine.task, listeners);
  }

  #accept(found: Listening | undefined): void {
    const { machine, setFindings, onFound } = this.#components;
    if (found !== undefined) {
      this.#listening = { ...found, ...defined({ afterMs: this.#afterMs(found) }) };
      // Also an unchanged finding: the last daemon may have reported another one than it has written to its file.
      if (machine.status.state === "running" || this.#lacksAwaitedPorts())
        setFindings(this.findings);
    }
    if (machine.status.state === "starting") onFound();
  }

  #afterMs(found: Listening): number | undefined {
    const { machine, clock } = this.#components;
    const before = this.#listening ?? machine.status.findings?.listening;
    const ageMs = clock.monotonic() - (this.#startedAt ?? Number.NEGATIVE_INFINITY);
    const hasOpened = servesMore(found, before) || opensOthers(found, before);
    return hasOpened && ageMs <= START_MS_MAX ? Math.round(ageMs) : before?.afterMs;
  }

  #pause(delayMs: number, signal: AbortSignal): Promise<void> {
    return delay(this.#components.clock, "listeners", delayMs, signal).catch(() => {});
  }

  /** Whether the watch is over. A program that stops closes its sockets, which is no fault. */
  #mustEndWatch(signal: AbortSignal): boolean {
    const { task, status, assigned } = this.#components.machine;
    const isEnding = mustStop(task.desiredState) || status.unhealthy || status.interrupted;
    return signal.aborted || !assigned || isEnding === true || isTerminal(status.state);
  }
}

function servesMore(found: Listening, before: Listening | undefined): boolean {
  return portCount(found.served) > portCount(before?.served ?? []);
}

/** Whether a task that serves no target port has opened another port. The user may then make that the target port. */
function opensOthers(found: Listening, before: Listening | undefined): boolean {
  return found.served.length === 0 && found.instead.length > (before?.instead.length ?? 0);
}
