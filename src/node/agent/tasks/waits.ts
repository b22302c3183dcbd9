/**
 * The waits of a task's state machine: until the task listens on its ports, until no node forwards new connections to
 * it, and until its connections are done. Also finds out which ports the task serves over IPv6. Each wait begins when
 * the state machine first asks.
 */
import { failHard } from "../../../base/assert.ts";
import { type Clock, delay } from "../../../base/clock.ts";
import {
  isTerminal,
  type PortConfig,
  type Task,
  type TaskStatus,
} from "../../../shared/cluster/objects.ts";
import { drainTimeoutMsOf, idleRuleOf, stopGraceMsOf } from "../../../shared/cluster/stop-times.ts";
import { mustStop } from "../../../shared/protocol/assignment.ts";
import type { ContainerState } from "../../runtime/runtime.ts";
import { hostPortsOf, isOnOverlay, isReached, taskAddress6 } from "./container-config.ts";
import type { TaskProcessReader } from "./processes.ts";
import { draining, relayed, servedKey, servingIPv6 } from "./task-status.ts";
import type { TrafficWatch } from "./traffic-watch.ts";

/** An unhealthy task is stopped after this, even if no manager has confirmed that all nodes have hidden it. */
const HIDING_MS_MAX = 15_000;
/** Time for the connections of an unhealthy task. Some of them may hang, and its successor starts only when it has ended. */
const UNHEALTHY_DRAIN_MS_MAX = 1_000;

/** Time for requests that are in progress at the end of the drain time. Longer requests are interrupted. */
const LAST_REQUESTS_MS = 300;
/**
 * Time for clients that connected while the service's only task was draining. Clients that connect later wait until the
 * task has stopped, and are refused then. Without this limit, one connection could keep them waiting for ever.
 */
const LATE_CLIENTS_MS_MAX = 5_000;

/** Pauses before each look for ports that the task serves over IPv6. */
const IPV6_LOOKS_MS = [0, 250, 1_000, 4_000];

export interface TaskWaitsComponents {
  readonly machine: {
    readonly task: Task;
    readonly status: TaskStatus;
    /** The task must stop, and no other task of its service serves. */
    readonly isLast: boolean;
  };
  readonly traffic: TrafficWatch;
  readonly processes: TaskProcessReader;
  readonly clock: Clock;
  /** When an earlier daemon saw the task begin to drain, in milliseconds since 1970. */
  readonly drainingSince: number | undefined;
  readonly setStatus: (status: TaskStatus) => void;
  /** A wait is over. */
  readonly onOver: () => void;
  /** The task begins to drain. */
  readonly onDraining: () => void;
  /**
   * The task begins to listen on its ports, or its host-mode ports are closed. Resolves when the kernel's rules show
   * that.
   */
  readonly onReadiness: () => Promise<void>;
  /** The connections are done, or their time is over. */
  readonly onDrained: (durationMs: number) => void;
}

interface Wait {
  readonly isOver: boolean;
}

type RunningContainer = ContainerState & { readonly pid: number };

export class TaskWaits {
  readonly #components: TaskWaitsComponents;
  readonly #end = new AbortController();
  #serving: Wait | undefined;
  #draining: Wait | undefined;
  #hiding: Wait | undefined;
  /** Start of the drain time by the monotonic clock, and in milliseconds since 1970. */
  #drainStart: { readonly monotonic: number; readonly wall: number } | undefined;
  #renewal: Promise<void> | undefined;
  /** The drain time ended while the first clients were still connected. */
  #isTimeOver = false;
  /** The process ignores its stop signal, and its grace period has passed while it still served. */
  #hasHadGrace = false;
  #renewing: Wait | undefined;
  #looksForIPv6 = false;
  #isPublishedAnew = false;
  #isClosed = false;

  constructor(components: TaskWaitsComponents) {
    this.#components = components;
  }

  /** The task listens on its published ports, or the time limit for that is over. */
  get isListening(): boolean {
    return this.#serving?.isOver === true;
  }

  /** The task's host-mode ports accept no new connections. */
  get isClosed(): boolean {
    return this.#isClosed;
  }

  /** Start of the drain, in milliseconds since 1970. */
  get drainingSince(): number | undefined {
    return this.#drainStart?.wall;
  }

  stop(): void {
    this.#end.abort();
  }

  /**
   * Whether a starting task need not wait for its listening sockets any more. Always true with a health check, whose
   * result decides instead.
   */
  isServing(container: ContainerState | undefined): boolean {
    const { machine, traffic, onReadiness } = this.#components;
    const { task, status } = machine;
    const ports = task.endpoint?.ports ?? [];
    const pid = container?.pid;
    if (status.state !== "starting") return true;
    const isChecked = container?.health !== "none";
    if (pid === undefined || (isChecked && hostPortsOf(task).length === 0)) return true;
    // A task in overlay networks without published ports may listen on any port that its image exposes.
    const exposedPorts = (isOnOverlay(task) && container?.exposedPorts) || [];
    if (ports.length + exposedPorts.length === 0) return true;
    this.#serving ??= this.#begin(
      (signal) =>
        ports.length > 0
          ? traffic.untilServed(pid, ports, signal)
          : traffic.untilOneServed(pid, exposedPorts, signal),
      // Without a health check the task runs from now on, and its status says so.
      () => void (isChecked && onReadiness()),
    );
    return isChecked || this.#serving.isOver;
  }

  /**
   * Waits for the connections of the service's last task before the task must stop. New clients still reach it
   * meanwhile. Then its status reports `renewed`, and managers remove it from the mesh and let it stop. A task that
   * must stop already reports this at once, because a restarted manager may not know that the task is stopping.
   */
  lookForRenewal(container: ContainerState | undefined): void {
    const { machine, setStatus } = this.#components;
    const { status, isLast } = machine;
    if (!isLast || status.state !== "running" || status.renewed === true) return;
    if (!hasProcess(container)) return;
    const isStopping = mustStop(machine.task.desiredState);
    if (!isStopping) this.#renewing ??= this.#begin(() => this.#renewed(container));
    if (isStopping || this.#renewing?.isOver === true) {
      setStatus({ ...status, renewed: true });
    }
  }

  /**
   * Whether the connections of a task that must stop are done. No node forwards new connections to the task by then.
   */
  isDrained(container: ContainerState | undefined): boolean {
    const { machine, traffic, clock, onReadiness, onDrained } = this.#components;
    const { task, status } = machine;
    const published = task.endpoint?.ports ?? [];
    if (status.state !== "running" || !mustStop(task.desiredState)) return true;
    if (!hasProcess(container) || task.networksAttachments.length === 0) return true;
    this.#draining ??= this.#begin(async (signal) => {
      const { monotonic: startedAt } = this.#startDrain();
      if (hostPortsOf(task).length > 0) {
        // No other task takes new connections to this host's port. They are served until the earlier ones are done.
        await this.#renewed(container);
        if (signal.aborted) return;
        this.#isClosed = true;
        await onReadiness();
      }
      const isAlone = machine.status.renewed === true || this.#isClosed;
      const leastMs = Math.min(this.#drainMs, LAST_REQUESTS_MS);
      const timeoutMs = isAlone ? this.#lateMs : Math.max(leastMs, this.#drainLeftMs());
      const limits = { timeoutMs, idle: idleRuleOf(task) };
      await traffic.untilDrained(container.pid, published, limits, this.#showConnections, signal);
      if (!signal.aborted) onDrained(clock.monotonic() - startedAt);
    });
    return this.#draining.isOver;
  }

  /** Time between the stop signal and the kill. */
  get stopGraceMs(): number {
    return this.#hasHadGrace ? 0 : stopGraceMsOf(this.#components.machine.task);
  }

  /** Resolves when the connections from before the first call are done, or the drain time is over. */
  #renewed(container: RunningContainer): Promise<void> {
    const { machine, traffic } = this.#components;
    const published = machine.task.endpoint?.ports ?? [];
    const limits = { timeoutMs: this.#drainLeftMs(), idle: idleRuleOf(machine.task) };
    const { signal } = this.#end;
    this.#renewal ??= Promise.all([
      traffic.untilRenewed(container.pid, published, limits, this.#showConnections, signal),
      this.#useGrace(container),
    ]).then(() => {
      this.#isTimeOver = !this.#hasHadGrace && this.#drainLeftMs() === 0;
    });
    return this.#renewal;
  }

  /**
   * Waits for the grace period if the process ignores its stop signal. The task serves meanwhile, and the stop then
   * kills it at once. Otherwise clients would wait during the grace period.
   */
  async #useGrace({ pid, stopSignal }: RunningContainer): Promise<void> {
    const { machine, processes, clock } = this.#components;
    const { signal } = this.#end;
    if (machine.status.unhealthy === true || (await processes.hears(pid, stopSignal))) return;
    await delay(clock, "grace", stopGraceMsOf(machine.task), signal).catch(() => {});
    this.#hasHadGrace = !signal.aborted;
  }

  /** Time for clients that connected during the drain. */
  get #lateMs(): number {
    return Math.min(this.#drainMs, this.#isTimeOver ? LAST_REQUESTS_MS : LATE_CLIENTS_MS_MAX);
  }

  get #drainMs(): number {
    const { task, status } = this.#components.machine;
    const drainMs = drainTimeoutMsOf(task);
    return status.unhealthy ? Math.min(drainMs, UNHEALTHY_DRAIN_MS_MAX) : drainMs;
  }

  #drainLeftMs(): number {
    const { monotonic } = this.#startDrain();
    return Math.max(0, this.#drainMs - (this.#components.clock.monotonic() - monotonic));
  }

  /** The drain time counts from the first call. A restart of the daemon does not extend it. */
  #startDrain() {
    if (this.#drainStart !== undefined) return this.#drainStart;
    const { machine, clock, drainingSince, onDraining } = this.#components;
    const now = clock.now();
    // After `renewed`, the task has only waited for its order to stop. That time is no part of the drain.
    const since = machine.status.renewed === true ? undefined : drainingSince;
    const wall = Math.min(now, since ?? now);
    this.#drainStart = { monotonic: clock.monotonic() - (now - wall), wall };
    onDraining();
    return this.#drainStart;
  }

  readonly #showConnections = (count: number): void => {
    const { machine, setStatus } = this.#components;
    if (!isTerminal(machine.status.state)) setStatus(draining(machine.status, count));
  };

  /**
   * Whether an unhealthy task still runs until managers have removed it from the mesh. Without a manager this ends
   * after HIDING_MS_MAX.
   */
  isHiding(): boolean {
    const { machine, clock } = this.#components;
    if (machine.status.unhealthy !== true || !isReached(machine.task)) return false;
    this.#hiding ??= this.#begin((signal) =>
      delay(clock, "hiding", HIDING_MS_MAX, signal).catch(() => {}),
    );
    return !this.#hiding.isOver;
  }

  /**
   * Finds the ports that a running task serves over IPv6. Checks several times, because a server may open its sockets
   * one after the other. For other ports, the keeper's userspace proxy forwards IPv6 clients over IPv4.
   */
  lookForIPv6(container: ContainerState | undefined): void {
    const { task, status } = this.#components.machine;
    const { pid } = container ?? {};
    const { ports = [] } = task.endpoint ?? {};
    const address = taskAddress6(task);
    if (status.state !== "running" || this.#looksForIPv6) return;
    if (pid === undefined || ports.length === 0 || address === undefined) return;
    this.#looksForIPv6 = true;
    void this.#lookForIPv6(pid, ports, address).catch(failHard);
  }

  /** The service publishes other ports. */
  lookForIPv6Again(): void {
    this.#looksForIPv6 = false;
    this.#isPublishedAnew = true;
  }

  async #lookForIPv6(pid: number, ports: readonly PortConfig[], address: string): Promise<void> {
    const { machine, traffic, clock, setStatus } = this.#components;
    const { signal } = this.#end;
    // Managers drop reports on ports that are not published at that moment. Such a report is repeated.
    let mayBeForgotten = this.#isPublishedAnew;
    this.#isPublishedAnew = false;
    for (const delayMs of IPV6_LOOKS_MS) {
      await delay(clock, "ipv6-ports", delayMs, signal).catch(() => {});
      if (signal.aborted || machine.status.state !== "running") return;
      const served = await traffic.ipv6Ports(pid, ports, address);
      if (signal.aborted || machine.status.state !== "running") return;
      const serving = servingIPv6(machine.status, served);
      if (serving !== machine.status || (mayBeForgotten && served.length > 0)) {
        setStatus(serving);
        mayBeForgotten = false;
      }
      if (ports.every((port) => served.includes(servedKey(port)))) break;
    }
    const next = relayed(machine.status, ports);
    if (next !== machine.status) setStatus(next);
  }

  #begin(work: (signal: AbortSignal) => Promise<void>, onOver?: () => void): Wait {
    const wait = { isOver: false };
    void work(this.#end.signal).then(() => {
      wait.isOver = true;
      this.#components.onOver();
      onOver?.();
    }, failHard);
    return wait;
  }
}

function hasProcess(container: ContainerState | undefined): container is RunningContainer {
  return container?.pid !== undefined;
}
