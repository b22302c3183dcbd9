/**
 * Connections opened by other hosts, with limits on their number and memory. Any host can open them, and a
 * message can only be checked when it is complete.
 */
import type { Duplex } from "node:stream";

/** For one host at a time. At the limit a new connection is closed at once. A member needs one or two. */
export const STREAMS_PER_HOST_MAX = 16;
/** For all unfinished messages together. At the limit the stream with the most bytes is closed. */
export const INBOUND_BYTES_MAX = 16 * 1024 * 1024;

interface Inbound {
  readonly host: string;
  readonly stream: Duplex;
  bytes: number;
}

export class InboundStreams {
  readonly #streams = new Map<number, Inbound>();
  #next = 1;
  #bytes = 0;

  /** Registers a stream and returns its ID. Returns undefined if it was closed because of the limit. */
  add(host: string, stream: Duplex): number | undefined {
    const ofHost = [...this.#streams.values()].filter((each) => each.host === host);
    if (ofHost.length >= STREAMS_PER_HOST_MAX) {
      stream.destroy();
      return undefined;
    }
    const id = this.#next++;
    this.#streams.set(id, { host, stream, bytes: 0 });
    stream.on("close", () => this.#forget(id));
    return id;
  }

  get(id: number): Duplex | undefined {
    return this.#streams.get(id)?.stream;
  }

  /** Adds received bytes of an unfinished message. */
  hold(id: number, bytes: number): void {
    const inbound = this.#streams.get(id);
    if (inbound === undefined) return;
    inbound.bytes += bytes;
    this.#bytes += bytes;
    if (this.#bytes <= INBOUND_BYTES_MAX) return;
    let [largest, most] = [id, inbound];
    for (const [other, each] of this.#streams) {
      if (each.bytes > most.bytes) [largest, most] = [other, each];
    }
    this.#forget(largest);
    most.stream.destroy();
  }

  #forget(id: number): void {
    this.#bytes -= this.#streams.get(id)?.bytes ?? 0;
    this.#streams.delete(id);
  }
}
