/**
 * Allocates published ports in ingress mode: the requested port, else the service's previous one, else the next one of
 * the dynamic range. Host-mode ports belong to nodes and stay as they are.
 */

import { PORT_MAX } from "../../base/net/host-port.ts";
import { DYNAMIC_PORT_FIRST, DYNAMIC_PORT_LAST } from "../../shared/cluster/dynamic-ports.ts";
import {
  PORT_PROTOCOLS,
  type PortConfig,
  type PortProtocol,
  type Service,
} from "../../shared/cluster/objects.ts";
import type { Snapshot } from "../store/store.ts";
import { isIngress, portKey, type UsageView } from "./usage.ts";

const DYNAMIC_PORTS = DYNAMIC_PORT_LAST - DYNAMIC_PORT_FIRST + 1;

/** The last allocated dynamic port for each protocol. */
export type PortCursors = Readonly<Partial<Record<PortProtocol, number>>>;

type PortsResult =
  | { readonly kind: "ports"; readonly ports: readonly PortConfig[] }
  | { readonly kind: "refused"; readonly reason: string };

/** The service of each port in the cluster, during one pass. */
export class PortSpace {
  readonly #usage: UsageView;
  /** Changes of this pass. Undefined for a released port. */
  readonly #changed = new Map<string, Service | undefined>();
  #cursors: PortCursors;

  /** Without cursors the search continues above the ports in use. */
  constructor(snapshot: Snapshot, cursors: PortCursors | undefined, usage: UsageView) {
    this.#cursors = cursors ?? highestDynamic(snapshot.list("service"));
    this.#usage = usage;
  }

  get cursors(): PortCursors {
    return this.#cursors;
  }

  /** Allocates the service's ports in the order of its spec, and releases those that it no longer needs. */
  allocate(service: Service): PortsResult {
    const wanted = service.spec.endpointSpec?.ports ?? [];
    const refusal = this.#conflict(service, wanted);
    if (refusal !== undefined) return { kind: "refused", reason: refusal };
    const old = service.endpoint?.ports.filter(isIngress) ?? [];
    for (const port of old) this.#changed.set(portKey(port, port.publishedPort), undefined);
    for (const port of wanted) {
      if (isIngress(port) && port.publishedPort !== undefined) {
        this.#changed.set(portKey(port, port.publishedPort), service);
      }
    }
    const ports: PortConfig[] = [];
    for (const port of wanted) {
      const publishedPort = isIngress(port)
        ? (port.publishedPort ?? this.#kept(port, old, service) ?? this.#next(port, service))
        : port.publishedPort;
      if (isIngress(port) && publishedPort === undefined) {
        for (const each of old) this.#changed.set(portKey(each, each.publishedPort), service);
        const range = `${DYNAMIC_PORT_FIRST}-${DYNAMIC_PORT_LAST}/${port.protocol}`;
        return {
          kind: "refused",
          reason: `no port is free to publish: all of ${range} are in use`,
        };
      }
      ports.push(publishedPort === undefined ? port : { ...port, publishedPort });
    }
    return { kind: "ports", ports };
  }

  #holderOf(key: string): Service | undefined {
    return this.#changed.has(key) ? this.#changed.get(key) : this.#usage.holderOf(key);
  }

  #conflict(service: Service, wanted: readonly PortConfig[]): string | undefined {
    const invalid = wanted.find((port) => !isPort(port.targetPort) || !isPort(port.publishedPort));
    if (invalid !== undefined) {
      const { publishedPort = "", targetPort, protocol } = invalid;
      return `cannot publish ${publishedPort}:${targetPort}/${protocol}: ports are 1 to ${PORT_MAX}`;
    }
    for (const port of wanted.filter(isIngress)) {
      const holder = this.#holderOf(portKey(port, port.publishedPort));
      if (port.publishedPort === undefined || holder === undefined || holder.id === service.id) {
        continue;
      }
      return `port '${port.publishedPort}' is already in use by service '${holder.spec.name}' (${holder.id}) as an ingress port`;
    }
    return undefined;
  }

  /** The previous port of the same target, if it is free. An update must not change it. */
  #kept(port: PortConfig, old: readonly PortConfig[], service: Service): number | undefined {
    const kept = old.find(
      (each) =>
        each.protocol === port.protocol &&
        each.targetPort === port.targetPort &&
        this.#holderOf(portKey(each, each.publishedPort)) === undefined,
    );
    if (kept !== undefined) this.#changed.set(portKey(kept, kept.publishedPort), service);
    return kept?.publishedPort;
  }

  #next(port: PortConfig, service: Service): number | undefined {
    const last = this.#cursors[port.protocol] ?? DYNAMIC_PORT_LAST;
    for (let i = 1; i <= DYNAMIC_PORTS; i++) {
      const candidate = DYNAMIC_PORT_FIRST + ((last - DYNAMIC_PORT_FIRST + i) % DYNAMIC_PORTS);
      const key = portKey(port, candidate);
      if (this.#holderOf(key) !== undefined || this.#usage.isAvoided(key)) continue;
      this.#changed.set(key, service);
      this.#cursors = { ...this.#cursors, [port.protocol]: candidate };
      return candidate;
    }
    return undefined;
  }
}

/** An absent published port is chosen later. */
function isPort(port: number | undefined): boolean {
  return port === undefined || (port >= 1 && port <= PORT_MAX);
}

/** After a restart the search continues above the used ports, so that a released port is not the next one. */
function highestDynamic(services: readonly Service[]): PortCursors {
  const highest: Partial<Record<PortProtocol, number>> = {};
  for (const protocol of PORT_PROTOCOLS) {
    const inUse = services
      .flatMap((service) => service.endpoint?.ports ?? [])
      .filter((port) => port.protocol === protocol && isIngress(port))
      .map((port) => port.publishedPort ?? 0)
      .filter((port) => port >= DYNAMIC_PORT_FIRST && port <= DYNAMIC_PORT_LAST);
    if (inUse.length > 0) highest[protocol] = inUse.reduce((a, b) => Math.max(a, b));
  }
  return highest;
}
