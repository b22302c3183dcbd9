/**
 * Container logs on the wire. Without a TTY the Engine sends frames: one byte for the stream, three empty ones, the length
 * as a big-endian 32-bit integer, and the data. With a TTY it sends raw output, which is split into lines here. So each
 * frame begins with its timestamp in both cases.
 */
import { SystemError } from "../../../base/errors.ts";
import type { LogFrame } from "../engine.ts";

const HEADER_BYTES = 8;
const STDERR = 2;
/** A longer frame means a corrupt header, since the Engine splits lines at 16 KiB. */
const MAX_FRAME_BYTES = 16 * 1024 * 1024;
/** Longer lines of a terminal are passed on in parts. */
const MAX_LINE_BYTES = 64 * 1024;
const NEWLINE = 10;
/** The number of frames in one batch. A reader that merges many logs holds a batch of each. */
const BATCH_FRAMES_MAX = 100;

/** Returns the frame that begins at this offset, and its end. Undefined if it is incomplete. */
type FrameReader = (bytes: Buffer, at: number) => readonly [LogFrame, end: number] | undefined;

/** The frames in batches, because a generator's step for each line would cost more than the line. */
export async function* frameBatches(
  chunks: AsyncIterable<Uint8Array>,
  isTerminal: boolean,
): AsyncIterable<readonly LogFrame[]> {
  const read = isTerminal ? terminalLineAt : frameAt;
  let rest = Buffer.alloc(0);
  for await (const chunk of chunks) {
    const bytes = Buffer.concat([rest, chunk]);
    let at = 0;
    let batch: LogFrame[] = [];
    try {
      for (let found = read(bytes, at); found !== undefined; found = read(bytes, at)) {
        at = found[1];
        if (batch.push(found[0]) < BATCH_FRAMES_MAX) continue;
        const full = batch;
        batch = [];
        yield full;
      }
    } finally {
      // The frames before a corrupt header arrive too.
      if (batch.length > 0) yield batch;
    }
    rest = bytes.subarray(at);
  }
  if (isTerminal && rest.length > 0) yield [{ stream: "stdout", data: rest }];
}

/** Frames of a container without a TTY, from chunks of any size. */
export async function* demultiplex(chunks: AsyncIterable<Uint8Array>): AsyncIterable<LogFrame> {
  for await (const frames of frameBatches(chunks, false)) yield* frames;
}

/** Lines of a container with a TTY, each with its newline. All are stdout. */
export async function* terminalLines(chunks: AsyncIterable<Uint8Array>): AsyncIterable<LogFrame> {
  for await (const frames of frameBatches(chunks, true)) yield* frames;
}

const frameAt: FrameReader = (bytes, at) => {
  if (bytes.length < at + HEADER_BYTES) return undefined;
  const size = bytes.readUInt32BE(at + 4);
  if (size > MAX_FRAME_BYTES) throw new SystemError("a container's log is not framed");
  const end = at + HEADER_BYTES + size;
  if (bytes.length < end) return undefined;
  const stream = bytes[at] === STDERR ? "stderr" : "stdout";
  return [{ stream, data: bytes.subarray(at + HEADER_BYTES, end) }, end];
};

const terminalLineAt: FrameReader = (bytes, at) => {
  const newline = bytes.indexOf(NEWLINE, at);
  const end = newline === -1 ? at + MAX_LINE_BYTES : newline + 1;
  return bytes.length < end
    ? undefined
    : [{ stream: "stdout", data: bytes.subarray(at, end) }, end];
};
