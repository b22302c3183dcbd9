/** The sockets that reserve one port: one for all addresses of the host, or one for each of some. */
import type { PortRequest } from "../protocol.ts";
import { type Binder, type BoundSocket, isAddressMissing, type PortSocket } from "./binder.ts";
import type { OpenFiles } from "./open-files.ts";

export interface ReservationComponents {
  readonly binder: Binder;
  readonly files: OpenFiles;
}

export class Reservation {
  readonly #components: ReservationComponents;
  readonly #port: PortRequest;
  readonly #bound = new Map<string, BoundSocket>();

  constructor(components: ReservationComponents, port: PortRequest) {
    this.#components = components;
    this.#port = port;
  }

  get addresses(): readonly string[] {
    return [...this.#bound.keys()];
  }

  /** The sockets that can be passed to another keeper. */
  get sockets(): readonly PortSocket[] {
    return [...this.#bound.values()].flatMap(({ socket }) => socket ?? []);
  }

  /** Adds a socket that a previous keeper bound. */
  adopt(socket: PortSocket): void {
    const bound = this.#components.binder.adopt(this.#port, socket);
    this.#components.files.opened(1);
    this.#bound.set(bound.address, bound);
  }

  /**
   * Reserves exactly these addresses. The others are released first, because a socket for all addresses excludes any
   * other. Tries each address, and rejects with the last error.
   */
  async moveTo(addresses: readonly string[]): Promise<void> {
    for (const [address, bound] of this.#bound) {
      if (addresses.includes(address)) continue;
      this.#bound.delete(address);
      this.#components.files.closed(1);
      await bound.close();
    }
    const errors: unknown[] = [];
    for (const address of addresses) {
      if (!this.#bound.has(address))
        await this.#bind(address).catch((error: unknown) => errors.push(error));
    }
    // An address may have disappeared since it was listed.
    const error = errors.findLast((each) => !isAddressMissing(each));
    if (error !== undefined) throw error;
  }

  close(): Promise<void> {
    return this.moveTo([]);
  }

  async #bind(address: string): Promise<void> {
    const { binder, files } = this.#components;
    if (!files.allow(1)) throw Object.assign(new Error("no file is left"), { code: "EMFILE" });
    this.#bound.set(address, await binder.bind(this.#port, address));
    files.opened(1);
  }
}
