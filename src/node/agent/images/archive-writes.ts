/** Has the Engine save an image once, for the node's archive and for all transfers that ask meanwhile. */
import { Readable } from "node:stream";
import { NotFoundError } from "../../../base/errors.ts";
import type { ImageArchive, ImageSource } from "../../../shared/protocol/image-transfer.ts";
import type { ImageArchives } from "./image-archives.ts";

export interface ArchiveWritesComponents {
  readonly store: ImageSource;
  readonly archives: ImageArchives;
  readonly onWritten: (imageID: string) => void;
}

interface Write {
  /** Undefined if the Engine lacks the image. */
  readonly saved: Promise<ImageArchive | undefined>;
  readonly done: Promise<void>;
  readonly abort: AbortController;
}

export class ArchiveWrites {
  readonly #components: ArchiveWritesComponents;
  /** By the image's ID. */
  readonly #writes = new Map<string, Write>();

  constructor(components: ArchiveWritesComponents) {
    this.#components = components;
  }

  /** Resolves when the archive exists. */
  async ensure(imageID: string): Promise<void> {
    if (!this.#components.archives.has(imageID)) await this.#writeOf(imageID).done;
  }

  /** Undefined if the node lacks the image. Only the stream waits for the archive, because the leader expects a prompt answer. */
  async read(imageID: string): Promise<ImageArchive | undefined> {
    const { archives } = this.#components;
    if (archives.has(imageID)) return await archives.read(imageID);
    const { saved, done } = this.#writeOf(imageID);
    async function* chunks(): AsyncIterable<Uint8Array> {
      await done;
      yield* existing(await archives.read(imageID)).stream;
    }
    const archive = await saved;
    return archive && { ...archive, stream: Readable.from(chunks(), { objectMode: false }) };
  }

  /** Aborts all other writes. */
  retain(isNeeded: (imageID: string) => boolean): void {
    for (const [imageID, { abort }] of this.#writes) if (!isNeeded(imageID)) abort.abort();
  }

  #writeOf(imageID: string): Write {
    const known = this.#writes.get(imageID);
    if (known !== undefined) return known;
    const { store, archives, onWritten } = this.#components;
    const abort = new AbortController();
    const saved = store.save(imageID, abort.signal);
    const done = saved
      .then((archive) => archives.write(imageID, existing(archive)))
      .finally(() => this.#writes.delete(imageID));
    // The callers report a failure, and all of them may have left.
    done.then(
      () => onWritten(imageID),
      () => {},
    );
    const write = { saved, done, abort };
    this.#writes.set(imageID, write);
    return write;
  }
}

function existing(archive: ImageArchive | undefined): ImageArchive {
  if (archive === undefined) throw new NotFoundError("the image was removed");
  return archive;
}
