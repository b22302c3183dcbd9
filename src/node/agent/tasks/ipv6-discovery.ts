/**
 * Finds the ports that a running task serves over IPv6. For its other ports, the keeper's userspace proxy forwards IPv6
 * clients over IPv4.
 */
import { failHard } from "../../../base/assert.ts";
import { type Clock, delay } from "../../../base/clock.ts";
import type { PortConfig, Task, TaskStatus } from "../../../shared/cluster/objects.ts";
import type { ContainerState } from "../../engine/engine.ts";
import { taskAddress6 } from "./container-config.ts";
import { servedKey, servingIPv6, withProxiedPorts } from "./task-status.ts";
import type { TrafficWatch } from "./traffic-watch.ts";

/** The pause before each check. There are several, because a server may open its sockets one after the other. */
const CHECK_DELAYS_MS = [0, 250, 1_000, 4_000];

export interface IPv6DiscoveryComponents {
  readonly machine: { readonly task: Task; readonly status: TaskStatus };
  readonly traffic: TrafficWatch;
  readonly clock: Clock;
  /** Ends the discovery. */
  readonly signal: AbortSignal;
  readonly setStatus: (status: TaskStatus) => void;
}

export class IPv6Discovery {
  readonly #components: IPv6DiscoveryComponents;
  #phase: "due" | "due again" | "begun" = "due";

  constructor(components: IPv6DiscoveryComponents) {
    this.#components = components;
  }

  /** Begins the discovery if it is due. */
  check(container: ContainerState | undefined): void {
    const { task, status } = this.#components.machine;
    const pid = container?.pid;
    const ports = task.endpoint?.ports ?? [];
    const address = taskAddress6(task);
    if (status.state !== "running" || this.#phase === "begun") return;
    if (pid === undefined || ports.length === 0 || address === undefined) return;
    const isRepeated = this.#phase === "due again";
    this.#phase = "begun";
    void this.#discover(pid, ports, address, isRepeated).catch(failHard);
  }

  /** The service publishes other ports. */
  repeat(): void {
    this.#phase = "due again";
  }

  async #discover(
    pid: number,
    ports: readonly PortConfig[],
    address: string,
    isRepeated: boolean,
  ): Promise<void> {
    const { machine, traffic, clock, signal, setStatus } = this.#components;
    // Managers drop reports on ports that are not published at that moment. Such a report is repeated.
    let mayBeForgotten = isRepeated;
    for (const delayMs of CHECK_DELAYS_MS) {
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
    const next = withProxiedPorts(machine.status, ports);
    if (next !== machine.status) setStatus(next);
  }
}
