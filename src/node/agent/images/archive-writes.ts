/** Has the Engine export an image once, for the node's archive and for all transfers that ask meanwhile. */
import { type Clock, within } from "../../../base/clock.ts";
import { NotFoundError } from "../../../base/errors.ts";
import type { ImageArchive, ImageRequest } from "../../../shared/protocol/image-transfer.ts";
import type { ImageStore } from "../../engine/image-store.ts";
import type { ImageArchives } from "./image-archives.ts";

/** The leader waits 10 s for a transfer to begin. After this time it begins with an estimated size. */
const EXACT_SIZE_MS = 5_000;

export interface ArchiveWritesComponents {
  readonly store: Pick<ImageStore, "sizeOf" | "export">;
  readonly archives: ImageArchives;
  readonly clock: Clock;
  readonly onEnded: (imageID: string, isWritten: boolean) => void;
}

interface Write {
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

  /** Undefined if the node lacks the image. */
  async read({ imageID, isFirst, layerKeys }: ImageRequest): Promise<ImageArchive | undefined> {
    const { archives, store, clock } = this.#components;
    const read = () => archives.read(imageID, layerKeys);
    if (isFirst && archives.has(imageID)) return read();
    // After a failed transfer the archive may be damaged, so the Engine renews it.
    const sizeBytes = await store.sizeOf(imageID);
    if (sizeBytes === undefined) return read();
    const written = this.#writeOf(imageID).done.catch((error: unknown) => {
      if (!archives.has(imageID)) throw error;
    });
    if (await within(clock, EXACT_SIZE_MS, written)) return read();
    async function* chunks(): AsyncIterable<Uint8Array> {
      await written;
      yield* existing(read()).chunks;
    }
    return { chunks: chunks(), sizeBytes };
  }

  /** Aborts all other writes. */
  retain(isNeeded: (imageID: string) => boolean): void {
    for (const [imageID, { abort }] of this.#writes) if (!isNeeded(imageID)) abort.abort();
  }

  #writeOf(imageID: string): Write {
    const known = this.#writes.get(imageID);
    if (known !== undefined) return known;
    const { store, archives, onEnded } = this.#components;
    const abort = new AbortController();
    const done = archives
      .write(imageID, async (blobs) => existing(await store.export(imageID, blobs, abort.signal)))
      .finally(() => this.#writes.delete(imageID));
    // The callers report a failure, and all of them may have left.
    done.then(
      () => onEnded(imageID, true),
      () => onEnded(imageID, false),
    );
    const write = { done, abort };
    this.#writes.set(imageID, write);
    return write;
  }
}

export function existing<T>(found: T | undefined): T {
  if (found === undefined) throw new NotFoundError("the image was removed");
  return found;
}
