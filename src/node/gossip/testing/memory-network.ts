/** A network within one process: packets are handed over directly, and connections are pairs of streams. */
import { type Duplex, duplexPair } from "node:stream";
import { UnavailableError } from "../../../base/errors.ts";
import { type Address, addressText } from "../address.ts";
import type { Transport, TransportHandlers } from "../transport.ts";

/** The registered members. Tests disconnect nodes from it. */
export class MemoryNetwork {
  readonly #nodes = new Map<string, TransportHandlers>();
  /** Whether anything passes between two addresses. Tests replace it. */
  passes: (from: Address, to: Address) => boolean = () => true;

  /** The same for packets only, to simulate a closed UDP port. */
  packetPasses: (from: Address, to: Address) => boolean = () => true;

  transport(address: Address): Transport {
    return new MemoryTransport(this, address);
  }
  attach(address: Address, handlers: TransportHandlers): void {
    this.#nodes.set(addressText(address), handlers);
  }
  detach(address: Address): void {
    this.#nodes.delete(addressText(address));
  }
  at(from: Address, to: Address): TransportHandlers | undefined {
    return this.passes(from, to) ? this.#nodes.get(addressText(to)) : undefined;
  }
}

class MemoryTransport implements Transport {
  readonly address: Address;
  readonly #network: MemoryNetwork;
  readonly #streams = new Set<Duplex>();
  #running = false;

  constructor(network: MemoryNetwork, address: Address) {
    this.#network = network;
    this.address = address;
  }

  start(handlers: TransportHandlers): Promise<void> {
    this.#running = true;
    this.#network.attach(this.address, {
      ...handlers,
      onPacket: (from, bytes) => handlers.onPacket(from, bytes),
      onStream: (from, stream) => {
        this.#keep(stream);
        handlers.onStream(from, stream);
      },
    });
    return Promise.resolve();
  }

  stop(): Promise<void> {
    this.#running = false;
    this.#network.detach(this.address);
    for (const stream of this.#streams) stream.destroy();
    return Promise.resolve();
  }

  send(to: Address, bytes: Buffer): void {
    if (!this.#running) return;
    const copy = Buffer.from(bytes);
    // Delivered asynchronously, as on a real network.
    setImmediate(() => {
      if (!this.#network.packetPasses(this.address, to)) return;
      this.#network.at(this.address, to)?.onPacket(this.address, copy);
    });
  }

  dial(to: Address, signal: AbortSignal): Promise<Duplex> {
    const handlers = this.#running ? this.#network.at(this.address, to) : undefined;
    if (handlers === undefined || signal.aborted) {
      return Promise.reject(new UnavailableError(`${addressText(to)}: connection refused`));
    }
    const [near, far] = duplexPair();
    this.#keep(near);
    // duplexPair does not pass on the close of one side.
    near.on("close", () => far.destroy());
    far.on("close", () => near.destroy());
    setImmediate(() => handlers.onStream(this.address, far));
    return Promise.resolve(near);
  }

  #keep(stream: Duplex): void {
    this.#streams.add(stream);
    stream.on("error", () => {});
    stream.on("close", () => this.#streams.delete(stream));
  }
}
