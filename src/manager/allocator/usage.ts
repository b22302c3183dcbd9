/**
 * The used addresses and ports, and the objects that wait for some. This record is kept from pass to pass, so that a pass
 * reads only the objects that have changed.
 */
import { messageOf } from "../../base/errors.ts";
import { atOnce, type InParts } from "../../base/in-parts.ts";
import { networkConfigsOf } from "../../shared/cluster/networks/network-properties.ts";
import {
  type Attachment,
  isTerminal,
  type Node,
  type PortConfig,
  type Service,
  type Task,
} from "../../shared/cluster/objects.ts";
import { hasEnded, isWanted } from "../../shared/cluster/tasks/task-lifecycle.ts";
import type { Difference } from "../store/persistent-map.ts";
import { findIngressNetwork } from "../store/queries/finders.ts";
import type { KeptSnapshot, Kind, ObjectsByKind, Snapshot } from "../store/store.ts";
import { Backlog, type BacklogView, type Progress } from "./backlog.ts";
import { type Addresses, addressesIn, addressesOf } from "./object-addresses.ts";
import { AbsentNodes, type RetainedAddresses } from "./retained-addresses.ts";

/** Objects that `followInParts` reads before other work may run. */
const OBJECTS_PER_PART = 2_000;

/** The used IPv4 addresses of a network, as numbers, with the number of their users. */
export type UsedAddresses = ReadonlyMap<number, number>;

interface Uses {
  readonly addresses?: Addresses;
  /** Ports in ingress mode that the service has. */
  readonly ports?: readonly PortConfig[];
  /** Ports that must not be chosen for a service without a requested port. */
  readonly avoided?: readonly string[];
}

/** A service that has a port in ingress mode. */
export interface Publisher {
  readonly service: Service;
  /** 0 if its port has no `sharer`. */
  readonly sharer: number;
}

/** The record as plans read it. */
export type UsageView = Omit<Usage, "follow" | "followInParts" | "advance">;

export class Usage {
  readonly #addresses = new Map<string, Map<number, number>>();
  readonly #publishers = new Map<string, readonly Publisher[]>();
  readonly #avoided = new Map<string, number>();
  /** The errors of objects that cannot be read, by ID. Such an object counts as using nothing. */
  readonly #unreadable = new Map<string, string>();
  readonly #absent: AbsentNodes;
  #backlog = new Backlog();
  #seen: KeptSnapshot | undefined;
  #ingressID: string | undefined;

  /** `absent` outlasts this record, because the store does not show what it knows. */
  constructor(absent = new AbsentNodes()) {
    this.#absent = absent;
  }

  /** Applies what has changed since the last call. The first one reads everything, which takes long in a large cluster. */
  follow(snapshot: Snapshot): void {
    atOnce(this.followInParts(snapshot));
  }

  *followInParts(snapshot: Snapshot): InParts<void> {
    const ingressID = findIngressNetwork(snapshot)?.id;
    if (ingressID !== this.#ingressID) this.#clear();
    this.#ingressID = ingressID;
    const now = snapshot.kept();
    this.#absent.follow(now);
    const hasReleased = [
      this.#followNetworks(now),
      yield* this.#each("node", now, (node) => usesOfNode(node, ingressID)),
      yield* this.#followServices(now),
      yield* this.#each("attachment", now, usesOfAttachment),
      yield* this.#followTasks(now),
      changesOf("secret", now, this.#seen).length > 0,
      changesOf("config", now, this.#seen).length > 0,
    ].includes(true);
    if (hasReleased) this.#backlog.retryRefused();
    this.#seen = now;
  }

  /** Call it when a pass's plan is written. */
  advance(progress: Progress): void {
    this.#backlog.advance(progress);
  }

  get backlog(): BacklogView {
    return this.#backlog;
  }

  addressesIn(networkID: string): UsedAddresses {
    return this.#addresses.get(networkID) ?? new Map();
  }

  /** By network. */
  retainedAddresses(): ReadonlyMap<string, RetainedAddresses> {
    return this.#seen === undefined ? new Map() : this.#absent.retainedIn(this.#seen);
  }

  publishersOf(port: string): readonly Publisher[] {
    return this.#publishers.get(port) ?? [];
  }

  isAvoided(port: string): boolean {
    return this.#avoided.has(port);
  }

  /** Objects that cannot be read, and services without an endpoint. */
  get problems(): readonly string[] {
    const { refusedServices, servicesToCheck } = this.#backlog;
    const refused = [...refusedServices].filter(([id]) => !servicesToCheck.has(id));
    return [...this.#unreadable.values(), ...refused.map(([, { problem }]) => problem)];
  }

  #clear(): void {
    const maps = [this.#addresses, this.#publishers, this.#avoided, this.#unreadable];
    for (const map of maps) map.clear();
    this.#backlog = new Backlog();
    this.#seen = undefined;
  }

  #followNetworks(now: KeptSnapshot): boolean {
    const changed = changesOf("network", now, this.#seen).flatMap(({ old, value }) =>
      [old, value].filter((network) => network !== undefined),
    );
    if (changed.length === 0) return false;
    const targets = new Set(changed.flatMap(({ id, spec }) => [id, spec.name]));
    const isIngressNetwork = changed.some(({ spec }) => spec.ingress);
    for (const { id, spec } of now.list("service")) {
      // A service without a readable definition is examined, and refused.
      const networks = spec?.taskTemplate === undefined ? undefined : networkConfigsOf(spec);
      const isUser = networks?.some(({ target }) => targets.has(target)) ?? true;
      if (isUser || isIngressNetwork) this.#backlog.checkService(id);
    }
    this.#backlog.mustCheckNodes = true;
    return true;
  }

  *#followServices(now: KeptSnapshot): InParts<boolean> {
    const changes = changesOf("service", now, this.#seen);
    for (const [at, { old, value }] of changes.entries()) {
      if (at % OBJECTS_PER_PART === OBJECTS_PER_PART - 1) yield;
      if (value !== undefined) this.#backlog.servicesToCheck.set(value.id, true);
      else if (old !== undefined) {
        this.#backlog.servicesToCheck.delete(old.id);
        this.#backlog.refusedServices.delete(old.id);
      }
      if (old !== undefined) this.#release(old, () => usesOfService(old));
      if (value === undefined) continue;
      const uses = this.#record("service", value, () => usesOfService(value));
      for (const port of uses.ports ?? []) {
        const key = portKey(port, port.publishedPort);
        this.#publishers.set(key, [
          ...this.publishersOf(key),
          { service: value, sharer: port.sharer ?? 0 },
        ]);
      }
    }
    return changes.length > 0;
  }

  /** Returns whether a task has ended. */
  *#followTasks(now: KeptSnapshot): InParts<boolean> {
    let hasFreed = false;
    const added: Task[] = [];
    for (const [at, { old, value }] of changesOf("task", now, this.#seen).entries()) {
      if (at % OBJECTS_PER_PART === OBJECTS_PER_PART - 1) yield;
      if (old === undefined || value === undefined || !usesTheSame(old, value)) {
        if (old !== undefined) this.#release(old, () => usesOfTask(old));
        if (value !== undefined) this.#record("task", value, () => usesOfTask(value));
      }
      hasFreed ||= old !== undefined && !hasEnded(old) && (value === undefined || hasEnded(value));
      const id = (value ?? old)?.id ?? "";
      const isNew = value !== undefined && isUnallocated(value);
      if (!isNew || value.status.err !== undefined) this.#backlog.newTasks.delete(id);
      if (!isNew || value.status.err === undefined) this.#backlog.waitingTasks.delete(id);
      if (isNew) added.push(value);
    }
    added.sort((a, b) => a.version.index - b.version.index || (a.slot ?? 0) - (b.slot ?? 0));
    for (const { id, status } of added) {
      (status.err === undefined ? this.#backlog.newTasks : this.#backlog.waitingTasks).add(id);
    }
    return hasFreed;
  }

  *#each<K extends "node" | "attachment">(
    kind: K,
    now: KeptSnapshot,
    usesOf: (object: ObjectsByKind[K]) => Uses,
  ): InParts<boolean> {
    const changes = changesOf(kind, now, this.#seen);
    for (const [at, { old, value }] of changes.entries()) {
      if (at % OBJECTS_PER_PART === OBJECTS_PER_PART - 1) yield;
      if (old !== undefined) this.#release(old, () => usesOf(old));
      if (value !== undefined) this.#record(kind, value, () => usesOf(value));
    }
    if (kind === "node") this.#backlog.mustCheckNodes ||= changes.length > 0;
    return changes.length > 0;
  }

  #record(kind: string, { id }: { readonly id: string }, usesOf: () => Uses): Uses {
    let uses: Uses = {};
    try {
      uses = usesOf();
    } catch (error) {
      this.#unreadable.set(id, `${kind} ${id}: cannot be read: ${messageOf(error)}`);
    }
    for (const [networkID, address] of uses.addresses ?? []) {
      const used = this.#addresses.getOrInsertComputed(networkID, () => new Map());
      used.set(address, (used.get(address) ?? 0) + 1);
    }
    for (const port of uses.avoided ?? []) {
      this.#avoided.set(port, (this.#avoided.get(port) ?? 0) + 1);
    }
    return uses;
  }

  #release({ id }: { readonly id: string }, usesOf: () => Uses): void {
    if (this.#unreadable.delete(id)) return;
    const { addresses = [], ports = [], avoided = [] } = usesOf();
    for (const [networkID, address] of addresses) {
      const used = this.#addresses.get(networkID) ?? new Map<number, number>();
      decrease(used, address);
      if (used.size === 0) this.#addresses.delete(networkID);
    }
    for (const port of avoided) decrease(this.#avoided, port);
    for (const port of ports) this.#releasePort(portKey(port, port.publishedPort), id);
  }

  /** The last service of a shared port is examined again, and gives up its number. */
  #releasePort(key: string, serviceID: string): void {
    const others = this.publishersOf(key).filter(({ service }) => service.id !== serviceID);
    const [first] = others;
    if (first === undefined) this.#publishers.delete(key);
    else this.#publishers.set(key, others);
    if (others.length === 1 && first?.sharer) this.#backlog.checkService(first.service.id);
  }
}

export function portKey(port: PortConfig, publishedPort: number | undefined): string {
  return `${port.protocol}/${publishedPort ?? ""}`;
}

export function isIngress(port: PortConfig): boolean {
  return port.publishMode === "ingress";
}

export function isUnallocated(task: Task): boolean {
  return task.status.state === "new" && isWanted(task);
}

function usesOfNode({ ingressAddress }: Node, ingressID: string | undefined): Uses {
  if (ingressAddress === undefined || ingressID === undefined) return {};
  return { addresses: addressesIn(ingressID, [ingressAddress]) };
}

/**
 * Requested ports are avoided too. Host-mode ports are bound on the same hosts, and requested ingress ports are about
 * to be allocated.
 */
function usesOfService(service: Service): Uses {
  const { endpoint, spec } = service;
  const ports = endpoint?.ports.filter(isIngress) ?? [];
  const requested = spec.endpointSpec?.ports ?? [];
  return {
    addresses: addressesOf.service(service),
    ports,
    avoided: requested.map((port) => portKey(port, port.publishedPort)),
  };
}

/** The status has the ports that the node chose for host-mode ports without a number. */
function usesOfTask(task: Task): Uses {
  const { status } = task;
  const ports = isTerminal(status.state) ? [] : (status.portStatus?.ports ?? []);
  return {
    addresses: addressesOf.task(task),
    avoided: ports.map((port) => portKey(port, port.publishedPort)),
  };
}

/** Whether both versions of a task use the same addresses and ports. Most changes of a task keep them. */
function usesTheSame(a: Task, b: Task): boolean {
  return (
    a.networksAttachments === b.networksAttachments &&
    a.status.portStatus === b.status.portStatus &&
    hasEnded(a) === hasEnded(b) &&
    isTerminal(a.status.state) === isTerminal(b.status.state)
  );
}

function usesOfAttachment(attachment: Attachment): Uses {
  return { addresses: addressesOf.attachment(attachment) };
}

function changesOf<K extends Kind>(
  kind: K,
  now: KeptSnapshot,
  seen: KeptSnapshot | undefined,
): readonly Difference<ObjectsByKind[K]>[] {
  if (seen !== undefined) return now.changesSince(kind, seen);
  return now.list(kind).map((value) => ({ old: undefined, value }));
}

function decrease<K>(counts: Map<K, number>, key: K): void {
  const count = (counts.get(key) ?? 0) - 1;
  if (count > 0) counts.set(key, count);
  else counts.delete(key);
}
