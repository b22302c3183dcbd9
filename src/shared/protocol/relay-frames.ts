/** The frames of a relayed connection: one byte for the kind, three for the payload's length, and the payload. */
import type { Readable, Writable } from "node:stream";

/** The ALPN name. */
export const RELAY_PROTOCOL = "weft-task";
/** A writer splits longer data. A reader that gets a longer frame cuts the connection. */
export const PAYLOAD_BYTES_MAX = 256 * 1024;
const HEADER_BYTES = 4;

/** By their number on the wire. A connection begins with `reach` or `serve`. */
const KINDS = [
  /** From a manager, with a task's ID. */
  "reach",
  /** From the task's node, with the ID from AskRelay. */
  "serve",
  "data",
  /** The sender has no more data, and still reads. */
  "end",
  /** An error's code, a blank and its message. */
  "failure",
] as const;

export interface Frame {
  readonly kind: (typeof KINDS)[number];
  readonly payload: Buffer;
}

export function writeFrame(to: Writable, kind: Frame["kind"], content: Buffer | string = ""): void {
  const payload = typeof content === "string" ? Buffer.from(content) : content;
  const header = Buffer.allocUnsafe(HEADER_BYTES);
  header.writeUInt8(KINDS.indexOf(kind));
  header.writeUIntBE(payload.length, 1, HEADER_BYTES - 1);
  to.cork();
  to.write(header);
  if (payload.length > 0) to.write(payload);
  to.uncork();
}

/** Takes whole frames from a paused connection, and leaves all later bytes there. */
export class FrameReader {
  readonly #from: Readable;
  #header: Buffer | undefined;

  constructor(from: Readable) {
    this.#from = from;
  }

  /** Undefined until the next frame has arrived. An invalid frame cuts the connection. */
  next(): Frame | undefined {
    this.#header ??= this.#take(HEADER_BYTES);
    if (this.#header === undefined) return undefined;
    const kind = KINDS[this.#header.readUInt8()];
    const length = this.#header.readUIntBE(1, HEADER_BYTES - 1);
    if (kind === undefined || length > PAYLOAD_BYTES_MAX) return void this.#from.destroy();
    const payload = length === 0 ? Buffer.alloc(0) : this.#take(length);
    if (payload === undefined) return undefined;
    this.#header = undefined;
    return { kind, payload };
  }

  /** A connection that has ended returns its rest, which may be shorter. */
  #take(length: number): Buffer | undefined {
    const bytes = this.#from.read(length) as Buffer | null;
    return bytes?.length === length ? bytes : undefined;
  }
}
