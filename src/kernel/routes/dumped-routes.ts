/** Weft's routes in the kernel's form. There is one for each endpoint, so they are decoded on use. */

import type { Route } from "../../node/datapath/desired/network-state.ts";
import { type Message, messagesIn } from "../netlink/message.ts";
import type { RouteListing } from "./rtnetlink.ts";

const PART_BYTES = 65_536;
/** The sequence number and the port ID in a message's header. They differ in each list. */
const VARYING = { at: 8, end: 16 } as const;

/** The routes of one address family. */
export class DumpedRoutes implements Iterable<Route> {
  readonly #listing: RouteListing;
  readonly #parts: Buffer[] = [];
  #part = Buffer.alloc(0);
  #length = 0;

  constructor(listing: RouteListing) {
    this.#listing = listing;
  }

  /** Copies a message, if it is one of Weft's routes. */
  add(bytes: Buffer, message: Message): void {
    if (!this.#listing.isOurs(bytes, message)) return;
    const { start, body } = message;
    const size = body.end - start;
    if (this.#length + size > this.#part.length) {
      this.#close();
      this.#part = Buffer.allocUnsafeSlow(PART_BYTES);
    }
    bytes.copy(this.#part, this.#length, start, body.end);
    for (let at = VARYING.at; at < VARYING.end; at++) this.#part[this.#length + at] = 0;
    this.#length += size;
  }

  /** The same bytes for the same routes. */
  get parts(): readonly Buffer[] {
    this.#close();
    return this.#parts;
  }

  *[Symbol.iterator](): Generator<Route> {
    for (const part of this.parts) {
      for (const message of messagesIn(part)) yield this.#listing.decode(part, message);
    }
  }

  #close(): void {
    if (this.#length > 0) this.#parts.push(this.#part.subarray(0, this.#length));
    this.#part = Buffer.alloc(0);
    this.#length = 0;
  }
}
