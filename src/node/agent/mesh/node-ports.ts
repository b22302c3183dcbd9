/**
 * The ports that this node publishes: those of the mesh, as on every node, and the host-mode ports of its own tasks. The
 * keeper reserves each of them on the host. A port that it cannot reserve is not answered.
 */

import { isDeepStrictEqual } from "node:util";
import { defined, present } from "../../../base/data/defined.ts";
import { onceForEach } from "../../../base/data/memo.ts";
import { ConflictError, InvalidParameterError } from "../../../base/errors.ts";
import { type Random, randomBelow } from "../../../base/random.ts";
import type { PortConfig, PortProblem, Task } from "../../../shared/cluster/objects.ts";
import {
  DYNAMIC_PORT_FIRST,
  DYNAMIC_PORT_LAST,
} from "../../../shared/cluster/ports/dynamic-ports.ts";
import { type PublishAccess, publishAccess } from "../../../shared/cluster/ports/publish-labels.ts";
import { PORT_REASONS } from "../../../shared/cluster/stored-texts.ts";
import { keyOfPort, type MeshPort, portKey } from "../../../shared/mesh/mesh.ts";
import type { HostPort } from "../../datapath/index.ts";
import { type PortRequest, type PortResult, reservationKey } from "../../keeper/protocol.ts";
import { type FactsOf, type PortClaim, readinessOf, statusOf } from "../facts.ts";
import type { KeeperLink, PortResults } from "../keeper-link.ts";
import { hostPortsOf, taskAddress } from "../tasks/container-config.ts";
import { bindingOf } from "./bound-addresses.ts";
import { meshPortsOf } from "./datapath-view.ts";

/** A task fails if other processes use this many of the tried dynamic ports. */
const DYNAMIC_TRIES_MAX = 32;

export interface NodePortsComponents {
  readonly facts: FactsOf<"NodePorts">;
  readonly link: KeeperLink;
  readonly random: Random;
  /** The networks and interfaces of ports whose service names none. Empty for all addresses. */
  readonly publishDefault: readonly string[];
}

export class NodePorts {
  readonly #facts: FactsOf<"NodePorts">;
  readonly #link: KeeperLink;
  readonly #random: Random;
  readonly #publishDefault: readonly string[];
  #meshPorts: readonly MeshPort[] = [];
  /** Ports that the kernel may still forward. They stay reserved until it has other rules. */
  #applied: readonly PortRequest[] = [];
  /** The last result of `wanted`, and what it was made from. */
  #wanted:
    | {
        readonly mesh: readonly MeshPort[];
        readonly host: string;
        readonly list: readonly PortRequest[];
      }
    | undefined;

  constructor({ facts, link, random, publishDefault }: NodePortsComponents) {
    this.#facts = facts;
    this.#link = link;
    this.#random = random;
    this.#publishDefault = publishDefault;
    facts.watch(["mesh"], () => this.#onMesh());
  }

  get #claims(): ReadonlyMap<string, PortClaim> {
    return this.#facts.now.claims;
  }

  /** Takes effect before the kernel has the new mesh, so that a task can claim a port that the mesh has given up. */
  #onMesh(): void {
    const { mesh } = this.#facts.now;
    const ports = mesh === undefined ? [] : meshPortsOf(mesh, this.#publishDefault);
    if (!samePorts(this.#meshPorts, ports)) this.#meshPorts = ports;
  }

  /** The ports to reserve. The same list until they change, since there may be ten thousand. */
  wanted(): readonly PortRequest[] {
    const host = [...this.#claims.values()].flatMap(({ ports, labels }) =>
      ports.map(requestOf).map((port) => this.#limited(port, publishAccess(labels, port.port))),
    );
    const source = { mesh: this.#meshPorts, host: JSON.stringify(host) };
    const known = this.#wanted;
    if (known?.mesh === source.mesh && known.host === source.host) return known.list;
    const mesh = this.#meshPorts.map((port) => this.#limited(requestOf(port), port));
    const list = united(mesh, host);
    this.#wanted = { ...source, list };
    return list;
  }

  #limited(port: PortRequest, { boundTo = this.#publishDefault }: PublishAccess): PortRequest {
    const binding = bindingOf(boundTo);
    return binding === undefined ? port : { ...port, boundTo: binding };
  }

  /** Whether the keeper has a port at all addresses, although it is limited to some. */
  reservesTooWidely(): boolean {
    return limitedOf(this.wanted()).some((port) => {
      const result = this.#resultOf(port);
      return result?.state === "held" && result.boundTo === undefined;
    });
  }

  /** Keys of ports that the keeper holds only under their service's previous number. They keep their rules meanwhile. */
  renumbered(): readonly string[] {
    const unknown = limitedOf(this.wanted()).filter((port) => this.#resultOf(port) === undefined);
    if (unknown.length === 0) return [];
    const placeOf = (port: PortRequest) => `${keyOf(port)} ${port.boundTo?.join()}`;
    const results = [...this.#facts.now.portResults.values()];
    const held = new Set(results.filter(({ state }) => state === "held").map(placeOf));
    return unknown.filter((port) => held.has(placeOf(port))).map(reservationKey);
  }

  /** Reserves the wanted ports, and those that the kernel may still forward. */
  reserve(): Promise<PortResults> {
    return this.#link.reservePorts(() => {
      const wanted = this.wanted();
      return wanted === this.#applied ? wanted : united(wanted, this.#applied);
    });
  }

  /**
   * Releases ports that are not needed, once the kernel forwards exactly the `applied` ones. A port that became wanted
   * in the meantime is reserved by the next pass, after the kernel has its rules.
   */
  async settle(applied: readonly PortRequest[]): Promise<void> {
    this.#applied = applied;
    await this.#link.reservePorts(() => {
      const wanted = this.wanted();
      if (wanted === applied) return wanted;
      const isRequested = (port: PortRequest) => this.#resultOf(port) !== undefined;
      return united(wanted.filter(isRequested), applied);
    });
  }

  /** Reserves a task's host-mode ports, all or none. Throws a ConflictError in Docker's style if one is in use. */
  async claim(task: Task, previous: readonly PortConfig[]): Promise<readonly PortConfig[]> {
    const specs = hostPortsOf(task);
    if (specs.length === 0) return [];
    const existing = this.#claims.get(task.id);
    if (existing?.granted === true) return existing.ports;
    const address = taskAddress(task);
    if (address === undefined) {
      throw new InvalidParameterError("a task with host-mode ports has no address in the mesh");
    }
    try {
      return await this.#claim(task, address, specs, previous);
    } catch (error) {
      this.release(task.id);
      throw error;
    }
  }

  /** Claims the ports of a task that has run since before this daemon. The keeper still has them. */
  restore(task: Task, previous: readonly PortConfig[]): void {
    const address = taskAddress(task);
    const fixed = hostPortsOf(task).filter(({ publishedPort }) => publishedPort !== undefined);
    const ports = previous.length > 0 ? previous : fixed;
    if (address === undefined || ports.length === 0) return;
    const { labels } = task.serviceAnnotations;
    this.#setClaim(task.id, { address, ports, labels, granted: true });
  }

  /** Takes over the services' present labels: the access to a port may change while its task runs. */
  relabel(tasks: readonly Task[]): void {
    for (const { id, serviceAnnotations } of tasks) {
      const claim = this.#claims.get(id);
      const { labels } = serviceAnnotations;
      if (claim === undefined || isDeepStrictEqual(claim.labels, labels)) continue;
      this.#setClaim(id, { ...claim, labels });
    }
  }

  /** The keeper releases the ports after the kernel has removed their rules. */
  release(taskID: string): void {
    if (this.#claims.has(taskID)) this.#setClaim(taskID, undefined);
  }

  /**
   * Host-mode ports for the kernel's rules. A task gets connections as soon as it listens, since its health check may wait for
   * peers that connect there. A port that the mesh still serves goes to a running task only.
   */
  hostPorts(): readonly HostPort[] {
    if (this.#claims.size === 0) return [];
    const leaving = new Set(this.#meshPorts.filter((port) => port.leaving).map(keyOfPort));
    return [...this.#claims].flatMap(([taskID, { address, ports, labels, granted }]) => {
      const ready = readinessOf(this.#facts.now, taskID);
      if (!granted || ready === "closed") return [];
      const { ipv6Ports = [] } = statusOf(this.#facts.now, taskID) ?? {};
      const serves6 = (port: PortConfig) =>
        ipv6Ports.includes(portKey(port.protocol, port.targetPort));
      return ports
        .filter((port) => ready === "running" || !leaving.has(keyOf(requestOf(port))))
        .map((port) => ({
          taskID,
          address,
          protocol: port.protocol,
          publishedPort: port.publishedPort ?? 0,
          targetPort: port.targetPort,
          ...present({ ipv6: serves6(port), awaited: ready === undefined }),
          ...publishAccess(labels, port.publishedPort ?? 0),
        }));
    });
  }

  /** Published ports of the mesh that another process of this host has. */
  problems(): readonly PortProblem[] {
    return conflictsIn(this.#facts.now.portResults).size === 0
      ? []
      : this.#meshPorts.flatMap((port) => {
          const result = this.#resultOf(requestOf(port));
          if (result?.state !== "busy") return [];
          const { protocol, port: publishedPort, sharer, reason } = result;
          return [{ protocol, publishedPort, reason, ...defined({ sharer }) }];
        });
  }

  async #claim(
    task: Task,
    address: string,
    specs: readonly PortConfig[],
    previous: readonly PortConfig[],
  ): Promise<readonly PortConfig[]> {
    const taskID = task.id;
    const { labels } = task.serviceAnnotations;
    const refused = new Set<string>();
    for (;;) {
      const named = specs.filter(({ publishedPort }) => publishedPort !== undefined);
      const taken = new Set([...refused, ...named.map(requestOf).map(keyOf)]);
      const ports = specs.map((spec) => {
        const port = this.#choose(spec, previous, taken);
        taken.add(keyOf(requestOf(port)));
        return port;
      });
      this.#refuseTaken(taskID, ports);
      this.#setClaim(taskID, { address, ports, labels, granted: false });
      const portResults = await this.reserve();
      const busy = ports.find((port) => portResults.get(keyOf(requestOf(port)))?.state !== "held");
      if (busy === undefined) {
        this.#setClaim(taskID, { address, ports, labels, granted: true });
        return ports;
      }
      const isDynamic = specs[ports.indexOf(busy)]?.publishedPort === undefined;
      refused.add(portKey(busy.protocol, busy.publishedPort ?? 0));
      if (!isDynamic || refused.size >= DYNAMIC_TRIES_MAX) throw this.#conflictOf(busy);
    }
  }

  #choose(
    spec: PortConfig,
    previous: readonly PortConfig[],
    taken: ReadonlySet<string>,
  ): PortConfig {
    if (spec.publishedPort !== undefined) return spec;
    const isFree = (port: number) => {
      const key = portKey(spec.protocol, port);
      return !taken.has(key) && !this.wanted().some((wanted) => keyOf(wanted) === key);
    };
    const before = previous.find(
      ({ protocol, targetPort }) => protocol === spec.protocol && targetPort === spec.targetPort,
    )?.publishedPort;
    if (before !== undefined && isFree(before)) return { ...spec, publishedPort: before };
    const size = DYNAMIC_PORT_LAST - DYNAMIC_PORT_FIRST + 1;
    const first = randomBelow(this.#random, size);
    for (let step = 0; step < size; step += 1) {
      const port = DYNAMIC_PORT_FIRST + ((first + step) % size);
      if (isFree(port)) return { ...spec, publishedPort: port };
    }
    throw new ConflictError(`no free ${spec.protocol} port is left on this node`);
  }

  /** Refuses ports of the mesh and of other local tasks. A port that leaves the mesh is free for tasks. */
  #refuseTaken(taskID: string, ports: readonly PortConfig[]): void {
    const others = [...this.#claims].filter(([owner]) => owner !== taskID);
    const taken = new Set([
      ...this.#meshPorts.filter(({ leaving }) => leaving !== true).map(keyOfPort),
      ...others.flatMap(([, claim]) => claim.ports.map(requestOf).map(keyOf)),
    ]);
    const conflict = ports.find((port) => taken.has(keyOf(requestOf(port))));
    if (conflict !== undefined) throw this.#conflictOf(conflict);
  }

  #conflictOf({ protocol, publishedPort = 0 }: PortConfig): ConflictError {
    const result = this.#resultOf({ protocol, port: publishedPort });
    const reason = result?.state === "busy" ? result.reason : PORT_REASONS.conflict;
    return new ConflictError(`port ${publishedPort}/${protocol}: ${reason}`);
  }

  #resultOf(port: PortRequest): PortResult | undefined {
    return this.#facts.now.portResults.get(reservationKey(port));
  }

  #setClaim(taskID: string, claim: PortClaim | undefined): void {
    const claims = new Map(this.#claims);
    if (claim === undefined) claims.delete(taskID);
    else claims.set(taskID, claim);
    this.#facts.set("claims", claims);
  }
}

/** Keys of ports that another process has. */
const conflictsIn = onceForEach(
  (portResults: PortResults): ReadonlySet<string> =>
    new Set([...portResults].filter(([, { state }]) => state === "busy").map(([key]) => key)),
);

const limitedOf = onceForEach((ports: readonly PortRequest[]) =>
  ports.filter(({ boundTo }) => boundTo !== undefined),
);

function requestOf({
  protocol,
  publishedPort = 0,
  sharer = 0,
}: Pick<PortConfig, "protocol" | "publishedPort" | "sharer">): PortRequest {
  return { protocol, port: publishedPort, ...(sharer === 0 ? {} : { sharer }) };
}

function keyOf({ protocol, port }: PortRequest): string {
  return portKey(protocol, port);
}

function samePorts(a: readonly MeshPort[], b: readonly MeshPort[]): boolean {
  return a.length === b.length && a.every((port, at) => samePort(port, b[at]));
}

function samePort(a: MeshPort, b: MeshPort | undefined): boolean {
  return (
    a === b ||
    (a.protocol === b?.protocol &&
      a.publishedPort === b.publishedPort &&
      a.leaving === b.leaving &&
      a.sharer === b.sharer &&
      a.boundTo?.join() === b.boundTo?.join())
  );
}

/** `others` count only for further ports. A service whose number has changed would otherwise block its own addresses. */
function united(
  first: readonly PortRequest[],
  others: readonly PortRequest[],
): readonly PortRequest[] {
  const keys = new Set(first.map(keyOf));
  const ports = [...first, ...others.filter((port) => !keys.has(keyOf(port)))];
  return [...Map.groupBy(ports, reservationKey).values()].flatMap((same) => same.slice(0, 1));
}
