/**
 * Finds managers that do not answer at their stored address. The store gets a new address only while it has a quorum,
 * and the quorum may need the manager that has moved. A manager's certificate proves that an address is the right one.
 */
import type { Duplex } from "node:stream";
import { type Clock, type Timer } from "../../base/clock.ts";
import { UnavailableError } from "../../base/errors.ts";
import type { Logger } from "../../base/logger.ts";
import { elsewhere } from "../../base/net/host-port.ts";
import type { ManagerAddresses } from "./store-backend-file.ts";

/** The stored address is tried again at this interval. Workers may reach a manager only there. */
const STORED_AGAIN_MS = 5_000;

export interface MovedManagersInit {
  readonly clock: Clock;
  readonly log: Logger;
  readonly stored: () => ManagerAddresses;
  /** Rejects unless that node's manager answers at the address. */
  readonly connect: (at: { readonly nodeID: string; readonly addr: string }) => Promise<Duplex>;
}

export class MovedManagers {
  readonly #init: MovedManagersInit;
  /** The address at which each manager may be, by node ID. */
  readonly #candidates = new Map<string, string>();
  /** The address at which a manager has answered instead of the stored one, by node ID. */
  readonly #found = new Map<string, { readonly addr: string; readonly insteadOf: string }>();
  #timer: Timer | undefined;
  #isStopped = false;

  constructor(init: MovedManagersInit) {
    this.#init = init;
  }

  /** The managers' present addresses. */
  get addresses(): ManagerAddresses {
    const stored = this.#init.stored();
    const moved = [...this.#found].filter(([id, { insteadOf }]) => stored[id] === insteadOf);
    if (moved.length === 0) return stored;
    return { ...stored, ...Object.fromEntries(moved.map(([id, { addr }]) => [id, addr])) };
  }

  /** That manager has connected from this host. */
  noteSource(nodeID: string, host: string): void {
    const stored = this.#init.stored()[nodeID];
    // A socket for both families reports an IPv4 client as ::ffff:192.0.2.1.
    const plain = host.replace(/^::ffff:(?=\d+\.)/, "");
    if (stored !== undefined) this.#candidates.set(nodeID, elsewhere(stored, plain));
  }

  /** Connects to that manager: at its present address, or else at another one. */
  async connect(nodeID: string): Promise<Duplex> {
    const present = this.addresses[nodeID];
    if (present === undefined) throw new UnavailableError(`node ${nodeID} is no manager`);
    try {
      return await this.#init.connect({ nodeID, addr: present });
    } catch (error) {
      const addr = this.#candidates.get(nodeID) ?? present;
      if (addr === present) throw error;
      const connection = await this.#init.connect({ nodeID, addr });
      this.noteFound(nodeID, addr);
      return connection;
    }
  }

  /** That manager has answered at this address. */
  noteFound(nodeID: string, addr: string): void {
    const insteadOf = this.#init.stored()[nodeID];
    if (insteadOf === undefined || this.addresses[nodeID] === addr) return;
    this.#init.log.info("a manager answers at another address", { nodeID, addr });
    this.#found.set(nodeID, { addr, insteadOf });
    this.#wait();
  }

  stop(): void {
    this.#isStopped = true;
    this.#timer?.cancel();
  }

  #wait(): void {
    this.#timer?.cancel();
    if (this.#isStopped || this.#found.size === 0) return;
    this.#timer = this.#init.clock.timer("moved managers", STORED_AGAIN_MS, () => {
      for (const nodeID of this.#found.keys()) void this.#tryStored(nodeID);
      this.#wait();
    });
  }

  async #tryStored(nodeID: string): Promise<void> {
    const addr = this.#init.stored()[nodeID];
    if (addr !== undefined && addr === this.#found.get(nodeID)?.insteadOf) {
      const connection = await this.#init.connect({ nodeID, addr }).catch(() => undefined);
      if (connection === undefined) return;
      connection.destroy();
    }
    this.#found.delete(nodeID);
  }
}
