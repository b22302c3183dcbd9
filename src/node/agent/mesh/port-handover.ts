/**
 * Finds the ports that pass from a service to the HTTP proxy. Nothing listens there until the keeper has released the port and
 * HAProxy has started. The kernel drops new connections meanwhile, so clients repeat them and are not refused.
 */
import type { Clock, Timer } from "../../../base/clock.ts";
import {
  HTTP_PORT,
  HTTPS_PORT,
  portsOfRoutes,
} from "../../../shared/cluster/routes/http-labels.ts";
import { type MeshPort, portKey } from "../../../shared/mesh/mesh.ts";
import type { MeshView } from "../../datapath/index.ts";

/** After this time clients are refused, and can try another node. */
export const HANDOVER_MS_MAX = 30_000;

type PortView = Pick<MeshView, "services" | "hostPorts" | "reservedPorts">;

export class PortHandover {
  readonly #clock: Clock;
  readonly #onExpiry: () => void;
  readonly #timers = new Map<number, Timer>();

  constructor(clock: Clock, onExpiry: () => void) {
    this.#clock = clock;
    this.#onExpiry = onExpiry;
  }

  /** `proxyPorts` are those that the proxy has bound, or has failed to bind. */
  portsIn(view: PortView, proxyPorts: readonly number[]): readonly number[] {
    for (const port of [HTTP_PORT, HTTPS_PORT]) {
      const isReserved = view.reservedPorts.has(portKey("tcp", port));
      if (!isReserved && !this.#timers.has(port)) continue;
      if (proxyPorts.includes(port) || !isForProxy(view, port)) this.#end(port);
      else if (!this.#timers.has(port)) this.#begin(port);
    }
    return [...this.#timers.keys()];
  }

  stop(): void {
    for (const port of this.#timers.keys()) this.#end(port);
  }

  #begin(port: number): void {
    const timer = this.#clock.timer("port handover", HANDOVER_MS_MAX, () => {
      this.#end(port);
      this.#onExpiry();
    });
    this.#timers.set(port, timer);
  }

  #end(port: number): void {
    this.#timers.get(port)?.cancel();
    this.#timers.delete(port);
  }
}

function isForProxy({ services, hostPorts }: PortView, port: number): boolean {
  const isThis = ({ protocol, publishedPort }: MeshPort) =>
    protocol === "tcp" && publishedPort === port;
  return (
    services.some(({ routes }) => routes !== undefined && portsOfRoutes(routes).includes(port)) &&
    !hostPorts.some(isThis) &&
    !services.some(
      ({ ports, keptFromProxy }) => ports.some(isThis) || keptFromProxy?.includes(port),
    )
  );
}
