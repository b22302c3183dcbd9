/** The layers, settings and manifests of images, each in one file that is named after its digest. */
import { createHash, randomUUID } from "node:crypto";
import { createReadStream, statSync } from "node:fs";
import { rename, rm, statfs, writeFile } from "node:fs/promises";
import { join } from "node:path";
import * as v from "valibot";
import { makePrivateDirectory } from "../../../base/disk/files.ts";
import { SystemError } from "../../../base/errors.ts";
import { countSpentBytes } from "../../../base/process/spent-buffers.ts";
import { bytesText } from "../../../base/text/byte-size.ts";
import { type Blob, type BlobStore, DigestSchema } from "../../engine/image-parts.ts";

/** No blob grows into the last free space. A manager's store is on the same disk. */
const FREE_BYTES_MIN = 512 * 2 ** 20;
/** The free space is checked again after so many bytes. */
const CHECKED_BYTES = 16 * 2 ** 20;
/** Each read costs a turn of another thread, so the default of 64 KiB would be slow. */
const READ_BYTES = 2 ** 20;

export class BlobFiles implements BlobStore {
  readonly #directory: string;

  constructor(directory: string) {
    this.#directory = directory;
  }

  sizeOf(digest: string): number | undefined {
    return statSync(this.#pathOf(digest), { throwIfNoEntry: false })?.size;
  }

  has({ digest, size }: Blob): boolean {
    return this.sizeOf(digest) === size;
  }

  /** The content is on the disk when it resolves. The caller syncs the directory. */
  async add(bytes: AsyncIterable<Uint8Array>): Promise<Blob> {
    makePrivateDirectory(this.#directory);
    const temporary = join(this.#directory, `${randomUUID()}.new`);
    const hash = createHash("sha256");
    let [size, checkedSize] = [0, 0];
    const checkRoom = () => this.#checkRoom();
    async function* counted(): AsyncIterable<Uint8Array> {
      for await (const chunk of bytes) {
        if (size >= checkedSize) {
          await checkRoom();
          checkedSize = size + CHECKED_BYTES;
        }
        hash.update(chunk);
        size += chunk.length;
        yield chunk;
        countSpentBytes(chunk.length);
      }
    }
    try {
      await writeFile(temporary, counted(), { mode: 0o600, flush: true });
      const digest = `sha256:${hash.digest("hex")}`;
      await rename(temporary, this.#pathOf(digest));
      return { digest, size };
    } finally {
      await rm(temporary, { force: true });
    }
  }

  /** A damaged file is removed, so that the next export writes it again. */
  async *read(digest: string): AsyncIterable<Uint8Array> {
    const [path, hash] = [this.#pathOf(digest), createHash("sha256")];
    for await (const chunk of chunksOf(path)) {
      hash.update(chunk);
      yield chunk;
    }
    if (`sha256:${hash.digest("hex")}` === digest) return;
    await rm(path, { force: true });
    throw new SystemError(`${path} was damaged`);
  }

  #pathOf(digest: string): string {
    return join(this.#directory, fileNameOf(digest, "blob"));
  }

  async #checkRoom(): Promise<void> {
    const { bavail, bsize } = await statfs(this.#directory);
    if (bavail * bsize >= FREE_BYTES_MIN) return;
    const limit = bytesText(FREE_BYTES_MIN);
    throw new SystemError(`the disk of ${this.#directory} has less than ${limit} free`);
  }
}

/** The file opens at the first read. */
export async function* chunksOf(path: string): AsyncIterable<Uint8Array> {
  const chunks: AsyncIterable<Buffer> = createReadStream(path, { highWaterMark: READ_BYTES });
  for await (const chunk of chunks) {
    yield chunk;
    countSpentBytes(chunk.length);
  }
}

export function fileNameOf(digest: string, extension: "blob" | "json" | "tar"): string {
  if (!v.is(DigestSchema, digest)) throw new SystemError(`${JSON.stringify(digest)} is no digest`);
  return `${digest.slice("sha256:".length)}.${extension}`;
}
