/**
 * Holds the floating addresses that the daemon has taken. Each has a lifetime that the keeper renews. So an address
 * expires when the keeper hangs, is gone, or is replaced by a version that does not know it.
 */
import { connect } from "node:net";
import { isDeepStrictEqual } from "node:util";
import type { Clock, Timer } from "../../base/clock.ts";
import type { Logger } from "../../base/logger.ts";
import { Serial } from "../../base/serial.ts";
import { GOSSIP_PORT } from "../../shared/mesh/gossip-limits.ts";
import { addAddress, hasAddress, RENEW_MS, removeAddress } from "./address-on-link.ts";
import { readHeldFile, writeHeldFile } from "./held-file.ts";
import { type HeldAddress, HOLDER_AWAY_MS_MAX } from "./protocol.ts";

/** A successor's daemon that has not accepted a connection after this time counts as away. */
const CONNECT_MS_MAX = 1_000;

/** The effects on the host, which tests replace. */
export interface AddressHost {
  /** Adds the address, or renews its lifetime. */
  add(held: HeldAddress): Promise<void>;
  remove(held: HeldAddress): Promise<void>;
  has(held: HeldAddress): Promise<boolean>;
  /** Whether a daemon gossips at this address. */
  isDaemonAt(host: string): Promise<boolean>;
}

export interface AddressHolderComponents {
  readonly clock: Clock;
  readonly log: Logger;
  /** The file of held addresses. */
  readonly path: string;
  readonly host?: AddressHost;
}

export class AddressHolder {
  readonly #components: Required<AddressHolderComponents>;
  readonly #serial = new Serial();
  #held: readonly HeldAddress[] = [];
  /** When the daemon last sent its list. */
  #askedAt = 0;
  #timer: Timer | undefined;
  #isStopped = false;

  constructor(components: AddressHolderComponents) {
    this.#components = { host: KERNEL, ...components };
  }

  get held(): readonly HeldAddress[] {
    return this.#held;
  }

  /** Continues with the addresses of the last keeper. */
  async start(): Promise<void> {
    const { path, clock } = this.#components;
    this.#save(readHeldFile(path));
    this.#askedAt = clock.monotonic();
    await this.#serial.run(() => this.#renew());
  }

  /** Holds exactly these addresses. */
  hold(wanted: readonly HeldAddress[]): Promise<void> {
    this.#askedAt = this.#components.clock.monotonic();
    return this.#serial.run(() => this.#change(wanted));
  }

  async stop({ handedOver }: { readonly handedOver: boolean }): Promise<void> {
    this.#isStopped = true;
    this.#timer?.cancel();
    await (handedOver ? this.#serial.idle() : this.hold([]));
  }

  async #change(wanted: readonly HeldAddress[]): Promise<void> {
    const { host } = this.#components;
    const before = this.#held;
    const isIn = (list: readonly HeldAddress[], { address, link }: HeldAddress) =>
      list.some((other) => other.address === address && other.link === link);
    for (const held of before) if (!isIn(wanted, held)) await host.remove(held);
    // The file lists an address before the host has it, so that the daemon never takes it for the node's own.
    this.#save(wanted);
    this.#setTimer();
    for (const held of wanted) if (!isIn(before, held)) await host.add(held);
  }

  /** Another node may hold an address that the host has lost, so only the daemon can take it again. */
  async #renew(): Promise<void> {
    const { host, log } = this.#components;
    try {
      const kept: HeldAddress[] = [];
      for (const held of this.#held) {
        if (!(await host.has(held)) || (await this.#isAbandoned(held))) continue;
        await host.add(held);
        kept.push(held);
      }
      await this.#change(kept);
    } catch (error) {
      log.warn("a floating address is not renewed", { error });
    }
    this.#setTimer();
  }

  /** Without its daemon the host's rules grow old. It keeps the address only while no other node could take it. */
  async #isAbandoned({ address, successors = [] }: HeldAddress): Promise<boolean> {
    const { clock, host, log } = this.#components;
    if (clock.monotonic() - this.#askedAt < HOLDER_AWAY_MS_MAX) return false;
    const answers = await Promise.all(successors.map((one) => host.isDaemonAt(one)));
    if (!answers.includes(true)) return false;
    log.warn("the daemon is away, so another node gets the floating address", { address });
    return true;
  }

  #save(held: readonly HeldAddress[]): void {
    const { path } = this.#components;
    if (isDeepStrictEqual(held, this.#held)) return;
    writeHeldFile(path, held);
    this.#held = held;
  }

  #setTimer(): void {
    if (this.#held.length === 0 || this.#isStopped) return;
    this.#timer ??= this.#components.clock.timer("keeper.floating", RENEW_MS, () => {
      this.#timer = undefined;
      void this.#serial.run(() => this.#renew());
    });
  }
}

const KERNEL: AddressHost = {
  add: addAddress,
  remove: removeAddress,
  has: hasAddress,
  isDaemonAt: (host) =>
    new Promise((resolve) => {
      const socket = connect({ host, port: GOSSIP_PORT, timeout: CONNECT_MS_MAX });
      const end = (isAccepted: boolean) => () => {
        socket.destroy();
        resolve(isAccepted);
      };
      socket.once("connect", end(true)).once("timeout", end(false)).once("error", end(false));
    }),
};
