/** An image store in memory. An image's archive is its ID. */
import { Readable } from "node:stream";
import { text } from "node:stream/consumers";
import { SystemError } from "../../../base/errors.ts";
import type { PinnedImage } from "../../../shared/cluster/objects.ts";
import type { ImageArchive } from "../../../shared/protocol/image-transfer.ts";
import type { ImageStore } from "../image-store.ts";

export class FakeImages implements ImageStore {
  readonly all = new Set<string>();
  readonly kept = new Set<string>();
  /** The user's tags. */
  readonly tags = new Map<string, PinnedImage>();
  /** The archives that were begun. */
  saves = 0;
  archiveOf = (imageID: string, _signal: AbortSignal): Readable => Readable.from([imageID]);

  async named(name: string): Promise<PinnedImage | undefined> {
    return this.tags.get(name);
  }

  async find(imageID: string): Promise<string | undefined> {
    return this.all.has(imageID) ? imageID : undefined;
  }

  async save(imageID: string, signal: AbortSignal): Promise<ImageArchive | undefined> {
    if (!this.all.has(imageID)) return undefined;
    this.saves += 1;
    return { stream: this.archiveOf(imageID, signal), sizeBytes: imageID.length };
  }

  async load({ id }: PinnedImage, archive: AsyncIterable<Uint8Array>): Promise<void> {
    if ((await text(archive)) !== id) throw new SystemError("the archive has another image");
    this.all.add(id);
    this.kept.add(id);
  }

  async keep(imageID: string): Promise<void> {
    this.kept.add(imageID);
  }

  async release(imageID: string): Promise<void> {
    this.kept.delete(imageID);
    this.all.delete(imageID);
  }

  async list(): ReturnType<ImageStore["list"]> {
    return { all: new Set(this.all), kept: new Set(this.kept) };
  }
}
