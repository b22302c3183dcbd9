/** The floating addresses that this host has. The keeper holds them, so that they stay while the daemon restarts. */
import { Serial } from "../../base/serial.ts";
import type { HeldAddress, KeeperClient } from "../keeper/protocol.ts";
import { hasAddress, type LAN, type LANLink, withoutHeld } from "./lan.ts";

export interface HoldingsComponents {
  readonly keeper: Pick<KeeperClient, "heldAddresses" | "holdAddresses">;
  readonly lan: LAN;
  /** The underlay addresses of the nodes that would take the address over. */
  readonly successorsOf: (address: string) => readonly string[];
  readonly onChange: () => void;
}

export class Holdings {
  readonly #components: HoldingsComponents;
  readonly #calls = new Serial();
  readonly #held = new Map<string, HeldAddress>();
  /** Addresses that the keeper holds, and that the node does not claim yet. */
  readonly #taking = new Set<string>();
  /** The keeper may have other addresses than `#held`. */
  #isUnsent = false;
  #isRestored = false;
  #links: readonly LANLink[] = [];
  #ownLinks: readonly LANLink[] = [];

  constructor(components: HoldingsComponents) {
    this.#components = components;
  }

  /** Whether the keeper has an address, or may have one. */
  get isInUse(): boolean {
    return this.#held.size > 0 || this.#isUnsent;
  }

  /** The interfaces as they were read last, with the host's own addresses. */
  get links(): readonly LANLink[] {
    return this.#ownLinks;
  }

  /** Whether an interface has the address, from whatever source. */
  isOnHost(address: string): boolean {
    return this.#links.some((link) => hasAddress(link, address));
  }

  /** The node's claims. */
  get terms(): ReadonlyMap<string, number> {
    const claimed = [...this.#held.values()].filter(({ address }) => !this.#taking.has(address));
    return new Map(claimed.map(({ address, term }) => [address, term]));
  }

  get(address: string): HeldAddress | undefined {
    return this.#held.get(address);
  }

  async restore(): Promise<void> {
    if (this.#isRestored) return;
    const held = await this.#components.keeper.heldAddresses();
    for (const one of held) this.#held.set(one.address, one);
    this.#isRestored = true;
    if (held.length > 0) this.readLinks();
  }

  readLinks(): void {
    this.#links = this.#components.lan.links();
    this.#ownLinks = this.#links.map((link) => withoutHeld(link, (one) => this.#held.has(one)));
  }

  /** The addresses that the node claims, although the host does not have them. */
  get lost(): readonly string[] {
    return [...this.terms.keys()].filter((address) => !this.isOnHost(address));
  }

  /** The node claims the address after `announce`. Until then the last holder keeps it. */
  async take(held: HeldAddress, announce: () => Promise<void>): Promise<void> {
    const { address } = held;
    this.#taking.add(address);
    this.#held.set(address, held);
    try {
      await this.send();
      await announce();
    } catch (error) {
      // The next `send` repeats a failed one.
      await this.drop(address).catch(() => {});
      throw error;
    } finally {
      this.#taking.delete(address);
      this.#components.onChange();
    }
  }

  async setTerm(address: string, term: number): Promise<void> {
    const held = this.#held.get(address);
    if (held !== undefined) this.#held.set(address, { ...held, term });
    await this.send();
  }

  async drop(address: string): Promise<void> {
    this.#held.delete(address);
    await this.send();
  }

  /** Sends the whole list. The call is also the daemon's heartbeat. */
  send(): Promise<void> {
    const { keeper, successorsOf, onChange } = this.#components;
    return this.#calls.run(async () => {
      this.#isUnsent = true;
      try {
        const held = [...this.#held.values()];
        await keeper.holdAddresses(
          held.map((one) => ({ ...one, successors: successorsOf(one.address) })),
        );
        this.#isUnsent = false;
        this.readLinks();
      } finally {
        onChange();
      }
    });
  }
}
