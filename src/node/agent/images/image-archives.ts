/** Images as files in the node's data directory, where no prune of the Engine reaches them. */
import { createReadStream, existsSync } from "node:fs";
import { open, readdir, rename, rm, stat, statfs, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { makePrivateDirectory } from "../../../base/disk/files.ts";
import { SystemError } from "../../../base/errors.ts";
import { bytesText } from "../../../base/text/byte-size.ts";
import type { ImageArchive } from "../../../shared/protocol/image-transfer.ts";

/** An archive that would leave less free space is not written. A manager's store is on the same disk. */
const FREE_BYTES_MIN = 512 * 2 ** 20;
/** Each read costs a turn of another thread, so the default of 64 KiB would be slow. */
const READ_BYTES = 2 ** 20;
const IMAGE_ID = /^sha256:([0-9a-f]{64})$/;
const FILE_NAME = /^([0-9a-f]{64})\.tar$/;

export class ImageArchives {
  readonly #directory: string;
  /** The expected sizes of the files that are being written, by their names. */
  readonly #unfinished = new Map<string, number>();

  constructor(directory: string) {
    this.#directory = directory;
  }

  /** Removes all other archives, and the remains of a crash. Resolves with the IDs of those that stay. */
  async retain(isNeeded: (imageID: string) => boolean): Promise<ReadonlySet<string>> {
    const retained = new Set<string>();
    for (const name of existsSync(this.#directory) ? await readdir(this.#directory) : []) {
      const imageID = name.replace(FILE_NAME, "sha256:$1");
      if (isNeeded(imageID)) retained.add(imageID);
      else if (!this.#unfinished.has(name)) await rm(join(this.#directory, name), { force: true });
    }
    return retained;
  }

  has(imageID: string): boolean {
    return existsSync(join(this.#directory, fileNameOf(imageID)));
  }

  /** Undefined if the node has no archive of the image. */
  async read(imageID: string): Promise<ImageArchive | undefined> {
    const path = join(this.#directory, fileNameOf(imageID));
    if (!existsSync(path)) return undefined;
    const { size } = await stat(path);
    // A reader may fail before it begins. The stream must then not report its errors to nobody.
    return {
      stream: createReadStream(path, { highWaterMark: READ_BYTES }).on("error", () => {}),
      sizeBytes: size,
    };
  }

  /** The archive is complete and on the disk when it resolves. */
  async write(imageID: string, { stream, sizeBytes }: ImageArchive): Promise<void> {
    const name = fileNameOf(imageID);
    const path = join(this.#directory, name);
    makePrivateDirectory(this.#directory);
    this.#unfinished.set(`${name}.new`, sizeBytes);
    try {
      await this.#checkRoom();
      await writeFile(`${path}.new`, stream, { mode: 0o600, flush: true });
      await rename(`${path}.new`, path);
      await using directory = await open(this.#directory);
      await directory.sync();
    } finally {
      this.#unfinished.delete(`${name}.new`);
      await rm(`${path}.new`, { force: true });
    }
  }

  /** The disk needs room for all unfinished archives together. */
  async #checkRoom(): Promise<void> {
    const needed = [...this.#unfinished.values()].reduce((sum, one) => sum + one, FREE_BYTES_MIN);
    const { bavail, bsize } = await statfs(this.#directory);
    const free = bavail * bsize;
    if (free >= needed) return;
    throw new SystemError(
      `the disk of ${this.#directory} has ${bytesText(free)} free, and needs ${bytesText(needed)}`,
    );
  }
}

function fileNameOf(imageID: string): string {
  const digest = IMAGE_ID.exec(imageID)?.[1];
  if (digest === undefined) throw new SystemError(`${JSON.stringify(imageID)} is no image ID`);
  return `${digest}.tar`;
}
