/** The network between the hosts, with its faults, and the table of bound ports and unix sockets. */
import type { Random } from "../../../../src/base/random.ts";
import { FakeKeyNetwork } from "../../../../src/node/datapath/encryption/testing/fake-key-kernel.ts";
import { chance, duration } from "./chance.ts";
import type { Host } from "./host.ts";
import type { SimProcess } from "./process.ts";
import type { World } from "./world.ts";

/** A fault of the packets from one host to another. The other direction is not affected. */
export interface LinkFault {
  /** The share of lost packets. 1 is a partition. */
  readonly loss?: number;
  /** Each packet takes up to this much longer, so datagrams overtake each other. */
  readonly delayMs?: number;
}

/** A packet takes between one and two times as long, in a LAN and within a host. */
const LAN_MS = 0.2;
const LOCAL_MS = 0.02;
const EPHEMERAL_PORT_MIN = 32_768;
const EPHEMERAL_PORTS = 28_232;
/** A connection that breaks does so within this many segments, and mostly within its first call. */
const SEGMENTS_BEFORE_RESET_MAX = 30;

export class Network {
  /** The share of new TCP connections between hosts that get a reset, as from a firewall whose table is full. */
  resetShare = 0;
  /** The hosts' WireGuard devices. A handshake takes no time, and ignores the faults. */
  readonly wireGuard = new FakeKeyNetwork(() => Date.now() / 1_000);
  readonly #world: World;
  readonly #random: Random;
  readonly #hosts = new Map<string, Host>();
  readonly #faults = new Map<Host, Map<Host, Set<LinkFault>>>();
  readonly #bound = new Map<string, unknown>();
  #portsGiven = 0;

  constructor(world: World, random: Random) {
    this.#world = world;
    this.#random = random;
  }

  attach(host: Host): void {
    this.#hosts.set(host.address, host);
  }

  /** The host that `from` reaches at this address. */
  hostAt(address: string, from: Host): Host | undefined {
    return address.startsWith("127.") ? from : (this.#hosts.get(address) ?? from.route(address));
  }

  /** Returns the function that ends the fault. */
  impair(from: Host, to: Host, fault: LinkFault): () => void {
    const links = this.#faults.get(from) ?? new Map<Host, Set<LinkFault>>();
    const faults = links.get(to) ?? new Set();
    const own = { ...fault };
    this.#faults.set(from, links.set(to, faults.add(own)));
    return () => void faults.delete(own);
  }

  /** Drops all packets in one direction. Returns the function that ends this. */
  cut(from: Host, to: Host): () => void {
    return this.impair(from, to, { loss: 1 });
  }

  /** Whether any packet can pass now. */
  reaches(from: Host, to: Host): boolean {
    if (!from.isRunning || !to.isRunning) return false;
    for (const { loss } of this.#faultsOf(from, to)) if (loss === 1) return false;
    return true;
  }

  /** Whether packets and connections pass without any fault. */
  isSound(from: Host, to: Host): boolean {
    return this.resetShare === 0 && [...this.#faultsOf(from, to)].length === 0;
  }

  /** The longest time that faults add to a packet. */
  delayMs(from: Host, to: Host): number {
    return [...this.#faultsOf(from, to)].reduce((sum, { delayMs = 0 }) => sum + delayMs, 0);
  }

  /** The time that the next packet takes. Undefined if it is lost. */
  transit(from: Host, to: Host): number | undefined {
    if (!from.isRunning || !to.isRunning) return undefined;
    let takesMs = (from === to ? LOCAL_MS : LAN_MS) * (1 + this.#random.next());
    for (const { loss = 0, delayMs = 0 } of this.#faultsOf(from, to)) {
      if (chance(this.#random, loss)) return undefined;
      takesMs += delayMs * this.#random.next();
    }
    return takesMs;
  }

  /** For a new connection. The returned function is called for each of its segments, and is true if a reset replaces it. */
  planReset(from: Host, to: Host): () => boolean {
    if (from === to || this.resetShare === 0 || !chance(this.#random, this.resetShare))
      return () => false;
    let left = Math.floor(duration(this.#random, 1, SEGMENTS_BEFORE_RESET_MAX));
    return () => --left === 0 && this.resetShare > 0;
  }

  /** Sends one packet, which may be lost. */
  send(from: Host, to: Host, arrive: () => void): void {
    const takesMs = this.transit(from, to);
    if (takesMs !== undefined) this.#world.at(takesMs, () => to.isRunning && arrive());
  }

  /**
   * Gives the process a name on its host, as "tcp 2377" or a socket's path, until it ends. Returns the function that
   * releases the name, or undefined if the name is taken.
   */
  bind(process: SimProcess, name: string, socket: unknown): (() => void) | undefined {
    const key = `${process.host.name} ${name}`;
    if (this.#bound.has(key)) return undefined;
    this.#bound.set(key, socket);
    const release = () => void (this.#bound.get(key) === socket && this.#bound.delete(key));
    process.onExit(release);
    return release;
  }

  boundAt(host: Host, name: string): unknown {
    return this.#bound.get(`${host.name} ${name}`);
  }

  ephemeralPort(): number {
    return EPHEMERAL_PORT_MIN + (this.#portsGiven++ % EPHEMERAL_PORTS);
  }

  #faultsOf(from: Host, to: Host): Iterable<LinkFault> {
    return this.#faults.get(from)?.get(to) ?? [];
  }
}
