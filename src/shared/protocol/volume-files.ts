/**
 * The leader's requests for the files of a node's volumes. Each has a relayed connection of its own, and each direction
 * begins with one line of JSON. Archives in tar's format follow it. An error is the relay's frame of failure.
 */
import * as v from "valibot";
import { SystemError } from "../../base/errors.ts";

/** The longest pause of a service without the label `weft.snapshot=pause`. */
export const PAUSE_MS_MAX = 10_000;
/** The length of the first line. A longer one is an error. */
const LINE_BYTES_MAX = 1024 * 1024;

const names = v.pipe(v.array(v.string()), v.readonly());
const texts = v.record(v.string(), v.string());
const count = v.pipe(v.number(), v.safeInteger(), v.minValue(0));

/** A request. A volume's name is a path for a bind mount's source. */
export const filesRequest = v.variant("kind", [
  /** The answer has the sizes. */
  v.object({ kind: v.literal("measure"), volumes: names }),
  /** The node pauses the writers for a copy on its disk. The archives follow the answer, in the order of their sizes. */
  v.object({ kind: v.literal("copy"), volumes: names, isLimited: v.boolean() }),
  /** The archive follows the answer, up to the relay's end. Unless it is live, no container may write the volume. */
  v.object({ kind: v.literal("stream"), volume: v.string(), isLive: v.boolean() }),
  /** An archive follows the request. The labels and options apply if the volume does not exist. */
  v.object({ kind: v.literal("replace"), volume: v.string(), labels: texts, options: texts }),
]);
export type FilesRequest = v.InferOutput<typeof filesRequest>;

export const filesAnswer = v.object({
  /** The bytes of each volume's archive. 0 if the volume is empty or absent. */
  sizes: v.optional(v.pipe(v.array(count), v.readonly()), []),
  pauseMs: v.optional(count, 0),
  /** The reason why the node has no copy, if the volumes are too large for one. */
  tooLarge: v.optional(v.picklist(["for the pause", "for the disk"])),
});
export type FilesAnswer = Partial<v.InferOutput<typeof filesAnswer>>;

export function lineOf(message: FilesRequest | FilesAnswer): string {
  return `${JSON.stringify(message)}\n`;
}

/** Reads one direction of such a connection, part by part. */
export class PartReader {
  readonly #chunks: AsyncIterator<Buffer>;
  #unread: Buffer | undefined;

  constructor(chunks: AsyncIterable<Buffer>) {
    this.#chunks = chunks[Symbol.asyncIterator]();
  }

  async line<Output>(schema: v.GenericSchema<unknown, Output>): Promise<Output> {
    let line = Buffer.alloc(0);
    while (line.length <= LINE_BYTES_MAX) {
      const chunk = await this.#next();
      if (chunk === undefined) break;
      const end = chunk.indexOf("\n");
      line = Buffer.concat([line, end === -1 ? chunk : chunk.subarray(0, end)]);
      if (end === -1) continue;
      this.#unread = chunk.subarray(end + 1);
      return v.parse(schema, JSON.parse(line.toString()));
    }
    throw new SystemError("a message about a volume's files has no end");
  }

  /** So many bytes, or else all that are left. Throws if there are too few. */
  async *bytes(length = Number.POSITIVE_INFINITY): AsyncGenerator<Buffer> {
    for (let left = length; left > 0;) {
      const chunk = await this.#next();
      if (chunk === undefined && Number.isFinite(left))
        throw new SystemError("an archive has ended early");
      if (chunk === undefined) return;
      if (chunk.length > left) this.#unread = chunk.subarray(left);
      const part = chunk.length > left ? chunk.subarray(0, left) : chunk;
      left -= part.length;
      yield part;
    }
  }

  async #next(): Promise<Buffer | undefined> {
    const unread = this.#unread;
    this.#unread = undefined;
    return unread?.length ? unread : ((await this.#chunks.next()).value as Buffer | undefined);
  }
}
