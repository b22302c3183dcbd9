/** A set of names, indexed by name and by address. A change takes time in proportion to its own size only. */

import { BlockList, isIP } from "node:net";
import { defined, present } from "../../../base/data/defined.ts";
import type { NamedPort, NameEntry, NameGroup, NameSetChange } from "./name-sets.ts";

/** The depth up to which host names may refer to other host names. */
const HOST_DEPTH_MAX = 2;

/** The records of a name, in the order of their entries. */
export interface Found {
  readonly addresses: readonly string[];
  readonly ports: readonly NamedPort[];
  /** None of the addresses has a live task now. */
  readonly isIdle: boolean;
  /** The reverse name of the only entry with this name. Absent if several entries share it. */
  readonly owner?: string;
}

/** The addresses of the container that asks. Empty for clients outside of containers. */
export type ClientAddresses = ReadonlySet<string>;

export interface Search {
  readonly client?: ClientAddresses | undefined;
  /** Limits the search to the names of this stack's services. */
  readonly stack?: string | undefined;
}

const NO_CLIENT: ClientAddresses = new Set();

/** The properties of a set without its names. */
export type NameSetFrame = Pick<NameSetChange, "suffix" | "subnets" | "stack" | "listen">;

export class NameIndex {
  readonly frame: NameSetFrame;
  readonly #area = new BlockList();
  readonly #groups = new Map<string, NameGroup>();
  readonly #entries = new Map<string, NameEntry[]>();
  readonly #reverse = new Map<string, string[]>();
  readonly #stacksOfEntries = new WeakMap<NameEntry, string>();
  /** The stacks of the tasks, by address. Two groups have the same one while a change passes it to another task. */
  readonly #stacksOfTasks = new Map<string, string[]>();

  constructor({ suffix, subnets, stack, listen }: NameSetFrame) {
    this.frame = { suffix, subnets, ...defined({ stack, listen }) };
    for (const subnet of subnets) {
      const [network = "", length] = subnet.split("/");
      this.#area.addSubnet(network, Number(length), familyOf(network));
    }
  }

  get suffix(): string {
    return this.frame.suffix;
  }

  get groups(): readonly NameGroup[] {
    return [...this.#groups.values()];
  }

  change({ put, remove }: Pick<NameSetChange, "put" | "remove">): void {
    for (const id of remove) this.#remove(id);
    for (const group of put) {
      this.#remove(group.id);
      this.#groups.set(group.id, group);
      for (const entry of group.entries) this.#add(entry);
      const { stack, tasks = [] } = group;
      if (stack === undefined) continue;
      for (const entry of group.entries) this.#stacksOfEntries.set(entry, stack);
      for (const address of tasks) addTo(this.#stacksOfTasks, address, stack);
    }
  }

  /** The stack of the task with this IPv4 address. */
  stackAt(address: string): string | undefined {
    return this.#stacksOfTasks.get(address)?.at(-1);
  }

  /** The records of a name. Undefined for an unknown name. Entries with the same name are merged. */
  find(name: string, { client = NO_CLIENT, stack }: Search = {}): Found | undefined {
    const entries = this.#entriesOf(name, stack);
    if (entries === undefined) return undefined;
    const ports = entries.flatMap((entry) => entry.ports ?? []);
    return {
      addresses: this.#addressesOf(entries, HOST_DEPTH_MAX, client),
      ports: ports.length === 0 ? ports : ports.flatMap((port) => this.#spread(port)),
      ...holdersOf(entries),
    };
  }

  /**
   * Each entry with this name, at the port from the question. In a network every port of a task is reachable.
   */
  findAt(name: string, port: number, { client = NO_CLIENT, stack }: Search): Found | undefined {
    const entries = this.#entriesOf(name, stack);
    if (entries === undefined) return undefined;
    const addresses = this.#addressesOf(entries, HOST_DEPTH_MAX, client);
    const hosts = new Set(addresses.map((address) => this.#reverse.get(address)?.[0] ?? name));
    const ports = [...hosts].map((host) => ({ host, port }));
    return { addresses: [], ports, ...holdersOf(entries) };
  }

  /** Names of this address, without suffix. Undefined if the address is outside this set's networks. */
  findAddress(address: string): readonly string[] | undefined {
    const names = this.#reverse.get(address);
    if (names !== undefined) return names;
    return this.#area.check(address, familyOf(address)) ? [] : undefined;
  }

  #entriesOf(name: string, stack: string | undefined): readonly NameEntry[] | undefined {
    const all = this.#entries.get(name);
    if (stack === undefined) return all;
    const own = all?.filter((entry) => this.#stacksOfEntries.get(entry) === stack);
    return own?.length === 0 ? undefined : own;
  }

  #addressesOf(
    entries: readonly NameEntry[],
    depth: number,
    client: ClientAddresses,
  ): readonly string[] {
    const [only] = entries;
    if (only === undefined) return [];
    if (entries.length === 1 && only.hosts === undefined) return addressesFor(client, only);
    const found = new Set<string>();
    for (const entry of entries) {
      for (const address of addressesFor(client, entry)) found.add(address);
      if (depth === 0) continue;
      for (const host of entry.hosts ?? []) {
        const ofHost = this.#addressesOf(this.#entries.get(host) ?? [], depth - 1, client);
        for (const address of ofHost) found.add(address);
      }
    }
    return [...found];
  }

  /** A port at a list of hosts is a port at each of them. */
  #spread({ host, port }: NamedPort): readonly NamedPort[] {
    const hosts = (this.#entries.get(host) ?? []).flatMap((entry) => entry.hosts ?? []);
    return hosts.length === 0 ? [{ host, port }] : hosts.map((one) => ({ host: one, port }));
  }

  #add(entry: NameEntry): void {
    for (const name of entry.names) addTo(this.#entries, name, entry);
    const { reverse, addresses = [] } = entry;
    if (reverse === undefined) return;
    for (const address of addresses) addTo(this.#reverse, address, reverse);
  }

  #remove(id: string): void {
    const group = this.#groups.get(id);
    if (group === undefined) return;
    this.#groups.delete(id);
    for (const address of group.tasks ?? []) without(this.#stacksOfTasks, address, group.stack);
    for (const entry of group.entries) {
      for (const name of entry.names) without(this.#entries, name, entry);
      const { reverse, addresses = [] } = entry;
      if (reverse === undefined) continue;
      for (const address of addresses) without(this.#reverse, address, reverse);
    }
  }
}

function addressesFor(
  client: ClientAddresses,
  { addresses = [], peers = [] }: NameEntry,
): readonly string[] {
  if (peers.length === 0) return addresses;
  const all = [...addresses, ...peers];
  return all.some((address) => client.has(address)) ? all : addresses;
}

function holdersOf(entries: readonly NameEntry[]): Pick<Found, "isIdle" | "owner"> {
  const owner = entries.length === 1 ? entries[0]?.reverse : undefined;
  const isIdle = entries.every(({ idle }) => idle === true);
  return { isIdle, ...present({ owner }) };
}

/** Adds the value to the key's list. It does so in place, because thousands of tasks may share a name. */
function addTo<T>(lists: Map<string, T[]>, key: string, value: T): void {
  const list = lists.get(key);
  if (list === undefined) lists.set(key, [value]);
  else list.push(value);
}

/** Removes one occurrence of the value from the list. */
function without<T>(lists: Map<string, T[]>, key: string, value: T): void {
  const list = lists.get(key) ?? [];
  const at = list.indexOf(value);
  if (at >= 0) list.splice(at, 1);
  if (list.length === 0) lists.delete(key);
}

function familyOf(address: string): "ipv4" | "ipv6" {
  return isIP(address) === 6 ? "ipv6" : "ipv4";
}
