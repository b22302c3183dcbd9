/**
 * An upgraded connection to the Engine. The Engine closes it when the command ends, even if input is still arriving.
 * Node.js would then drop the output that it has not passed on, and the exit code would hide the loss.
 */
import { Socket } from "node:net";

type Done = (error?: Error | null) => void;

export class UpgradedSocket extends Socket {
  constructor() {
    super({ allowHalfOpen: true });
  }

  /** A failed write loses only input. The reading side reports the connection's end, after the last output. */
  override _write(chunk: unknown, encoding: BufferEncoding, done: Done): void {
    super._write(chunk, encoding, () => done());
  }

  override _writev(chunks: { chunk: unknown; encoding: BufferEncoding }[], done: Done): void {
    super._writev?.(chunks, () => done());
  }

  /** Linux reports unread input as a reset. On a unix socket that comes after all data, so it is the output's end. */
  override destroy(error?: NodeJS.ErrnoException): this {
    if (error?.code !== "ECONNRESET" || this.remotePort !== undefined) return super.destroy(error);
    this.push(null);
    return this;
  }
}
