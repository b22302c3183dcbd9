/**
 * Allocates published ports in ingress mode: the requested port, else the service's previous one, else the next one of
 * the dynamic range. Services that share a port get a number each. Host-mode ports belong to nodes and stay as they are.
 */

import { PORT_MAX } from "../../base/net/host-port.ts";
import {
  type Endpoint,
  PORT_PROTOCOLS,
  type PortConfig,
  type PortProtocol,
  type Service,
} from "../../shared/cluster/objects.ts";
import { DYNAMIC_PORT_FIRST, DYNAMIC_PORT_LAST } from "../../shared/cluster/ports/dynamic-ports.ts";
import { areApart, portAddresses, SHARERS_MAX } from "../../shared/cluster/ports/shared-ports.ts";
import type { Snapshot } from "../store/store.ts";
import { isIngress, type Publisher, portKey, type UsageView } from "./usage.ts";

const DYNAMIC_PORTS = DYNAMIC_PORT_LAST - DYNAMIC_PORT_FIRST + 1;

/** The last allocated dynamic port for each protocol. */
export type PortCursors = Readonly<Partial<Record<PortProtocol, number>>>;

type PortsResult =
  | { readonly kind: "ports"; readonly ports: readonly PortConfig[] }
  | { readonly kind: "refused"; readonly reason: string };

/** The services of each port in the cluster, during one pass. */
export class PortSpace {
  readonly #usage: UsageView;
  /** Changes of this pass. */
  readonly #changed = new Map<string, readonly Publisher[]>();
  #cursors: PortCursors;

  /** Without cursors the search continues above the ports in use. */
  constructor(snapshot: Snapshot, cursors: PortCursors | undefined, usage: UsageView) {
    this.#cursors = cursors ?? highestDynamic(snapshot.list("service"));
    this.#usage = usage;
  }

  get cursors(): PortCursors {
    return this.#cursors;
  }

  /** Whether the service has a number for a port that it does not share any more. */
  hasNeedlessNumber(service: Service): boolean {
    return (service.endpoint?.ports ?? []).some(
      (port) => port.sharer !== undefined && this.#othersAt(port, service).length === 0,
    );
  }

  /** Allocates the service's ports in the order of its spec, and releases those that it no longer needs. */
  allocate(service: Service): PortsResult {
    const wanted = service.spec.endpointSpec?.ports ?? [];
    const refusal = this.#conflict(service, wanted);
    if (refusal !== undefined) return { kind: "refused", reason: refusal };
    const old = service.endpoint?.ports.filter(isIngress) ?? [];
    const numbers = new Map(old.map((port) => [keyOf(port), port.sharer ?? 0]));
    for (const port of old) this.#release(port, service);
    const named = wanted.map((port) =>
      isIngress(port) && port.publishedPort !== undefined
        ? this.#take(this.#numbered(port, service, numbers.get(keyOf(port))), service)
        : port,
    );
    const ports: PortConfig[] = [];
    for (const port of named) {
      const isDynamic = isIngress(port) && port.publishedPort === undefined;
      const given = isDynamic
        ? (this.#kept(port, old, service) ?? this.#next(port, service))
        : port;
      if (given === undefined) {
        for (const each of old) this.#take(each, service);
        const range = `${DYNAMIC_PORT_FIRST}-${DYNAMIC_PORT_LAST}/${port.protocol}`;
        return {
          kind: "refused",
          reason: `no port is free to publish: all of ${range} are in use`,
        };
      }
      ports.push(given);
    }
    return { kind: "ports", ports };
  }

  /**
   * The endpoint without the named ports that its spec has left to another service. Undefined if there are none. Two
   * services that exchange their ports would otherwise wait for each other.
   */
  withoutPassedPorts({ spec, endpoint }: Service): Endpoint | undefined {
    const wanted = new Set(spec.endpointSpec?.ports.map(keyOf));
    const passed = new Set(
      (endpoint?.spec.ports ?? [])
        .filter((port) => isIngress(port) && port.publishedPort !== undefined)
        .map(keyOf)
        .filter((key) => !wanted.has(key) && this.#usage.isAvoided(key)),
    );
    if (endpoint === undefined || passed.size === 0) return undefined;
    const isKept = (port: PortConfig) => !passed.has(keyOf(port));
    const kept = { ...endpoint.spec, ports: endpoint.spec.ports.filter(isKept) };
    return { ...endpoint, spec: kept, ports: endpoint.ports.filter(isKept) };
  }

  #publishersOf(key: string): readonly Publisher[] {
    return this.#changed.get(key) ?? this.#usage.publishersOf(key);
  }

  #othersAt(port: PortConfig, { id }: Service): readonly Publisher[] {
    return this.#publishersOf(keyOf(port)).filter(({ service }) => service.id !== id);
  }

  #take(port: PortConfig, service: Service): PortConfig {
    const publisher = { service, sharer: port.sharer ?? 0 };
    this.#changed.set(keyOf(port), [...this.#othersAt(port, service), publisher]);
    return port;
  }

  #release(port: PortConfig, service: Service): void {
    this.#changed.set(keyOf(port), this.#othersAt(port, service));
  }

  /** A service keeps its number while it shares the port, because the nodes' rules and reservations have it. */
  #numbered(port: PortConfig, service: Service, before: number | undefined): PortConfig {
    const taken = new Set(this.#othersAt(port, service).map(({ sharer }) => sharer));
    let sharer = taken.size === 0 ? 0 : (before ?? 0);
    while (taken.has(sharer)) sharer += 1;
    return sharer === 0 ? port : { ...port, sharer };
  }

  #conflict(service: Service, wanted: readonly PortConfig[]): string | undefined {
    const invalid = wanted.find((port) => !isPort(port.targetPort) || !isPort(port.publishedPort));
    if (invalid !== undefined) {
      const { publishedPort = "", targetPort, protocol } = invalid;
      return `cannot publish ${publishedPort}:${targetPort}/${protocol}: ports are 1 to ${PORT_MAX}`;
    }
    for (const port of wanted.filter(isIngress)) {
      const { publishedPort } = port;
      if (publishedPort === undefined) continue;
      const addressesOf = ({ spec }: Service) => portAddresses(spec.labels, publishedPort);
      const others = this.#othersAt(port, service).map((publisher) => publisher.service);
      const isFull = others.length >= SHARERS_MAX;
      const publisher = others.find(
        (other) => isFull || !areApart(addressesOf(service), addressesOf(other)),
      );
      if (publisher === undefined) continue;
      return `port '${publishedPort}' is already in use by service '${publisher.spec.name}' (${publisher.id}) as an ingress port`;
    }
    return undefined;
  }

  /** The previous port of the same target, if it is free. An update must not change it. */
  #kept(port: PortConfig, old: readonly PortConfig[], service: Service): PortConfig | undefined {
    const publishedPort = old.find(
      (each) =>
        each.protocol === port.protocol &&
        each.targetPort === port.targetPort &&
        this.#publishersOf(keyOf(each)).length === 0,
    )?.publishedPort;
    return publishedPort === undefined
      ? undefined
      : this.#take({ ...port, publishedPort }, service);
  }

  #next(port: PortConfig, service: Service): PortConfig | undefined {
    const last = this.#cursors[port.protocol] ?? DYNAMIC_PORT_LAST;
    for (let i = 1; i <= DYNAMIC_PORTS; i++) {
      const candidate = DYNAMIC_PORT_FIRST + ((last - DYNAMIC_PORT_FIRST + i) % DYNAMIC_PORTS);
      const key = portKey(port, candidate);
      if (this.#publishersOf(key).length > 0 || this.#usage.isAvoided(key)) continue;
      this.#cursors = { ...this.#cursors, [port.protocol]: candidate };
      return this.#take({ ...port, publishedPort: candidate }, service);
    }
    return undefined;
  }
}

function keyOf(port: PortConfig): string {
  return portKey(port, port.publishedPort);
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
