/** The addresses at which managers may be, and the one to try next. */
import type { Clock } from "../../../base/clock.ts";
import { elsewhere, hostOf } from "../../../base/net/host-port.ts";

/** Most hosts boot within this. After it, the node also looks for its manager at other addresses. */
const SEARCH_MS = 60_000;
/** Unknown hosts that are tried as a manager. Any host can pretend to be one. */
const UNDECRYPTABLE_HOSTS_MAX = 3;
/**
 * Redirects can form a cycle, so an address that was not tried for this many rounds comes next. A round has as many
 * attempts as there are addresses.
 */
const MISSED_ROUNDS_MAX = 2;
/** An outdated manager's list can omit the leader. This many omitted addresses keep their waits. */
const OMITTED_MAX = 16;

export interface ManagerAddressesInit {
  readonly clock: Clock;
  /** As "192.168.99.100:2377". At least one. */
  readonly managers: readonly string[];
  /** Hosts whose gossip packets no key of this node decrypts. */
  readonly undecryptableHosts: () => readonly string[];
}

export class ManagerAddresses {
  readonly #init: ManagerAddressesInit;
  #known: readonly string[];
  #next: string | undefined;
  /** For each address of the search: the attempts since it was last tried. */
  #waits = new Map<string, number>();
  /** When the last session ended, or this object was made. */
  #contactAt: number;
  /** The cluster has several managers. The session is with the leader. */
  hasOthers = false;

  constructor(init: ManagerAddressesInit) {
    this.#init = init;
    this.#known = init.managers;
    this.#next = init.managers[0];
    this.#contactAt = init.clock.monotonic();
  }

  /** Addresses of all known managers. */
  get known(): readonly string[] {
    return this.#known;
  }

  get next(): string | undefined {
    return this.#next;
  }

  get withoutSessionMs(): number {
    return this.#init.clock.monotonic() - this.#contactAt;
  }

  /** A session has ended. */
  noteContact(): void {
    this.#contactAt = this.#init.clock.monotonic();
    this.#waits.clear();
  }

  /** At first the node tries only the last known addresses, because most managers are back soon. */
  tryAnother(): void {
    const isSearching = this.withoutSessionMs >= SEARCH_MS;
    this.#next = isSearching ? this.#continueSearch() : this.#successorIn(this.#known);
  }

  /** `foundAt` stays known, because the advertised address may not be reachable from here. */
  setManagers(advertised: readonly string[], foundAt: string): void {
    this.hasOthers = advertised.length > 1;
    this.#known = [...new Set([...advertised, foundAt])];
    this.#next = foundAt;
  }

  /** A host has moved. If a manager runs there, it may be at the new address. */
  addMoved(before: string, host: string): void {
    const moved = this.#known.find((addr) => hostOf(addr) === before);
    if (moved !== undefined) this.#known = [...new Set([...this.#known, elsewhere(moved, host)])];
  }

  /**
   * Adds the addresses from the node's start, as the last ones to try. A manager's own port on loopback is among them,
   * which no new address changes.
   */
  addInitial(): void {
    const at = this.#known.indexOf(this.next ?? "");
    if (at === -1) return;
    const missing = this.#init.managers.filter((addr) => !this.#known.includes(addr));
    this.#known = this.#known.toSpliced(at, 0, ...missing);
  }

  /** Makes this address the next one. */
  tryAddress(addr: string): void {
    this.#known = [...new Set([addr, ...this.#known])];
    this.#next = addr;
  }

  /** Whether a manager is known at this host. */
  has(host: string): boolean {
    return this.#known.some((addr) => hostOf(addr) === host);
  }

  tryHost(host: string): void {
    this.#next = this.#known.find((addr) => hostOf(addr) === host);
  }

  #successorIn(ring: readonly string[]): string | undefined {
    return ring[(ring.indexOf(this.#next ?? "") + 1) % ring.length];
  }

  /** Counts the failed attempt, and returns the address for the next one. */
  #continueSearch(): string | undefined {
    const ring = this.#candidates();
    const waitOf = (addr: string): number => this.#waits.get(addr) ?? 0;
    const kept = [...new Set([...ring, ...this.#waits.keys()])].slice(0, ring.length + OMITTED_MAX);
    this.#waits = new Map(kept.map((addr) => [addr, addr === this.#next ? 0 : waitOf(addr) + 1]));
    const overdue = ring.find((addr) => waitOf(addr) >= MISSED_ROUNDS_MAX * ring.length);
    return overdue ?? this.#successorIn(ring);
  }

  /**
   * The addresses of the search. An earlier manager's host may have been repaired, with an old store. A manager that was
   * restored on another host gossips with old keys, so the gossip cannot name it. Certificates prove that a manager is the
   * right one.
   */
  #candidates(): readonly string[] {
    const { managers, undecryptableHosts } = this.#init;
    const [first = ""] = this.#known;
    const others = undecryptableHosts()
      .slice(0, UNDECRYPTABLE_HOSTS_MAX)
      .map((host) => elsewhere(first, host));
    const further = [...new Set([...managers, ...others])].filter(
      (addr) => !this.#known.includes(addr),
    );
    // A follower lists the leader first and itself last. Further addresses go before the last one, so that the leader
    // comes right after the follower in the ring.
    return this.#known.toSpliced(-1, 0, ...further);
  }
}
