/** The addresses at which managers may be, and the one to try next. */
import type { Clock } from "../../../base/clock.ts";
import { elsewhere, hostOf } from "../../../base/net/host-port.ts";

/** Most hosts boot within this. After it, the node also looks for its manager at other addresses. */
const SEARCH_MS = 60_000;
/** Unknown hosts that are tried as a manager. Any host can pretend to be one. */
const UNDECRYPTABLE_HOSTS_MAX = 3;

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
  #next = 0;
  /** When the last session ended, or this object was made. */
  #contactAt: number;
  /** The cluster has several managers. The session is with the leader. */
  hasOthers = false;

  constructor(init: ManagerAddressesInit) {
    this.#init = init;
    this.#known = init.managers;
    this.#contactAt = init.clock.monotonic();
  }

  /** Addresses of all known managers. */
  get known(): readonly string[] {
    return this.#known;
  }

  get next(): string | undefined {
    const candidates = this.#candidates();
    return candidates[this.#next % candidates.length];
  }

  /** A session has ended. */
  noteContact(): void {
    this.#contactAt = this.#init.clock.monotonic();
  }

  tryAnother(): void {
    this.#next += 1;
  }

  /** `foundAt` stays known, because the advertised address may not be reachable from here. */
  setManagers(advertised: readonly string[], foundAt: string): void {
    this.hasOthers = advertised.length > 1;
    this.#known = [...new Set([...advertised, foundAt])];
    this.#next = this.#known.indexOf(foundAt);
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
    this.#next = at + missing.length;
  }

  /** Makes this address the next one. */
  tryAddress(addr: string): void {
    this.#known = [...new Set([addr, ...this.#known])];
    this.#next = 0;
  }

  /** Whether a manager is known at this host. */
  has(host: string): boolean {
    return this.#known.some((addr) => hostOf(addr) === host);
  }

  tryHost(host: string): void {
    this.#next = this.#known.findIndex((addr) => hostOf(addr) === host);
  }

  /**
   * At first only the last known addresses, because most managers are back soon. An earlier manager's host may have been
   * repaired since then, with an old store. A manager that was restored on another host gossips with old keys, so the gossip
   * cannot name it. Certificates prove that a manager is the right one.
   */
  #candidates(): readonly string[] {
    const { clock, managers, undecryptableHosts } = this.#init;
    if (clock.monotonic() - this.#contactAt < SEARCH_MS) return this.#known;
    const [first = ""] = this.#known;
    const others = undecryptableHosts()
      .slice(0, UNDECRYPTABLE_HOSTS_MAX)
      .map((host) => elsewhere(first, host));
    const further = [...new Set([...managers, ...others])].filter(
      (addr) => !this.#known.includes(addr),
    );
    if (!this.hasOthers || further.length === 0) return [...this.#known, ...further];
    // A follower lists the leader first and itself last. The leader has to be next, because an outdated manager at a
    // further address would send the node back to that follower again and again.
    return [...this.#known, first, ...further];
  }
}
