/**
 * One end of a relayed connection: the bytes of one HTTP request for a task's container (docs/internals/decisions/0024).
 *
 *     another manager's API ── reach ──▶ leader ◀── serve ── the task's node ──▶ its Engine
 *
 * The end of the data is a frame, because the kernel closes a killed daemon's connections in the normal way.
 * Only the asking side closes a connection. A close with unread input is a reset, which would drop the answer's end.
 */
import { Socket } from "node:net";
import { Duplex } from "node:stream";
import { errorOfCode, messageOf, WeftError } from "../../base/errors.ts";
import { countSpentBytes } from "../../base/process/spent-buffers.ts";
import { plainLine } from "../../base/text/plain-text.ts";
import { type Frame, FrameReader, PAYLOAD_BYTES_MAX, writeFrame } from "./relay-frames.ts";

/** The time for a connection to the leader, with its first frame. After it, the client gets an error. */
export const RELAY_OPEN_MS_MAX = 10_000;
/** TCP probes an idle connection after this time. Otherwise a NAT would drop the connection of an idle shell. */
const KEEPALIVE_MS = 30_000;
/** A longer text of a failure is cut. */
const FAILURE_LENGTH_MAX = 1_024;

export class RelayStream extends Duplex {
  readonly #side: "asking" | "answering";
  readonly #lost: () => WeftError;
  #link: { readonly connection: Duplex; readonly frames: FrameReader } | undefined;
  /** Continues the writer when the connection exists, or has room again. */
  #waiting: (() => void) | undefined;
  #isFull = false;
  #hasReceivedEnd = false;
  #hasSentEnd = false;

  /** `lost` makes the error for a connection that ends early. */
  constructor(side: "asking" | "answering", lost: () => WeftError) {
    super();
    this.#side = side;
    this.#lost = lost;
    // An error may come before the stream's user listens, or after it has finished.
    this.on("error", () => {});
  }

  /** Gives the stream its connection, after the first frame. Earlier writes wait for this. */
  attach(connection: Duplex): this {
    if (this.destroyed || connection.destroyed) {
      connection.destroy();
      return this.destroy(this.#lost());
    }
    if (connection instanceof Socket) connection.setNoDelay(true).setKeepAlive(true, KEEPALIVE_MS);
    this.#link = { connection, frames: new FrameReader(connection) };
    connection.on("readable", () => this.#receive()).on("drain", () => this.#continue());
    connection.on("error", () => {}).once("close", () => this.#onClosed());
    connection.once("end", () => connection.destroy());
    this.#continue();
    this.#receive();
    return this;
  }

  /** Closes the connection at once. The stream fails, unless it has received its whole answer. */
  cut(error = this.#lost()): void {
    this.#link?.connection.destroy();
    if (this.#side === "answering" || !this.#hasReceivedEnd) this.destroy(error);
  }

  #onClosed(): void {
    this.cut();
    this.#continue();
  }

  #continue(): void {
    const waiting = this.#waiting;
    this.#waiting = undefined;
    waiting?.();
  }

  #receive(): void {
    while (!this.#isFull || this.destroyed) {
      const frame = this.#link?.frames.next();
      if (frame === undefined) return;
      if (!this.destroyed && !this.#hasReceivedEnd) this.#onFrame(frame);
    }
  }

  #onFrame({ kind, payload }: Frame): void {
    if (kind === "data") {
      countSpentBytes(payload.length);
      this.#isFull = !this.push(payload);
    } else if (kind === "end") {
      this.#hasReceivedEnd = true;
      this.push(null);
    } else if (kind === "failure") {
      const [code = "", ...words] = plainLine(String(payload), FAILURE_LENGTH_MAX).split(" ");
      this.cut(errorOfCode(code, words.join(" ")));
    } else this.cut();
  }

  override _read(): void {
    this.#isFull = false;
    this.#receive();
  }

  override _writev(chunks: { readonly chunk: Buffer }[], done: () => void): void {
    const connection = this.#link?.connection;
    if (connection === undefined) {
      this.#waiting = () => this._writev(chunks, done);
      return;
    }
    connection.cork();
    for (const { chunk } of chunks) {
      countSpentBytes(chunk.length);
      for (let at = 0; at < chunk.length; at += PAYLOAD_BYTES_MAX) {
        writeFrame(connection, "data", chunk.subarray(at, at + PAYLOAD_BYTES_MAX));
      }
    }
    connection.uncork();
    if (connection.writableNeedDrain) this.#waiting = done;
    else done();
  }

  override _final(done: () => void): void {
    if (this.#link === undefined) {
      this.#waiting = () => this._final(done);
      return;
    }
    this.#sendLast(undefined);
    done();
  }

  /** An answer that was not ended is incomplete. Its side discards further input until the other one closes. */
  override _destroy(error: Error | null, done: (error: Error | null) => void): void {
    if (this.#side === "asking") this.#link?.connection.destroy();
    else {
      this.#sendLast(error ?? this.#lost());
      this.#receive();
    }
    done(error);
  }

  #sendLast(error: Error | undefined): void {
    if (this.#hasSentEnd || this.#link === undefined) return;
    this.#hasSentEnd = true;
    if (error === undefined) return writeFrame(this.#link.connection, "end");
    const failure = `${error instanceof WeftError ? error.code : "system"} ${messageOf(error)}`;
    writeFrame(this.#link.connection, "failure", failure.slice(0, FAILURE_LENGTH_MAX));
  }
}
