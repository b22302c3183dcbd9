/** An image store in memory. An image's archive is its ID. */
import { once } from "node:events";
import { Readable } from "node:stream";
import { text } from "node:stream/consumers";
import { SystemError } from "../../../base/errors.ts";
import { isBuildName } from "../../../shared/cluster/build-names.ts";
import type { PinnedImage } from "../../../shared/cluster/objects.ts";
import type { ImageArchive } from "../../../shared/protocol/image-transfer.ts";
import type { ImageList, ImageStore } from "../image-store.ts";

export class FakeImages implements ImageStore {
  readonly all = new Set<string>();
  readonly marked = new Set<string>();
  /** The names of the user, and those of builds and pulls. */
  readonly tags = new Map<string, PinnedImage>();
  readonly #watchers = new Set<() => void>();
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
    this.marked.add(id);
  }

  recognize(imageID: string): void {
    this.all.add(imageID);
  }

  async release(imageID: string): Promise<void> {
    this.marked.delete(imageID);
    if (!this.#isNamed(imageID)) this.all.delete(imageID);
  }

  async builds(): Promise<readonly string[]> {
    return [...this.tags.keys()].filter(isBuildName);
  }

  async remove(name: string): Promise<void> {
    const { id = "" } = this.tags.get(name) ?? {};
    this.tags.delete(name);
    if (!this.#isNamed(id) && !this.marked.has(id)) this.all.delete(id);
  }

  async list(): Promise<ImageList> {
    const shared = new Set([...this.marked].filter((id) => this.#isNamed(id)));
    return { all: new Set(this.all), marked: new Set(this.marked), shared };
  }

  async watch(onChange: () => void, signal: AbortSignal): Promise<void> {
    this.#watchers.add(onChange);
    await once(signal, "abort");
    this.#watchers.delete(onChange);
  }

  /** As `docker system prune --all` without a running container. */
  prune(): void {
    for (const each of [this.all, this.marked, this.tags]) each.clear();
    for (const onChange of this.#watchers) onChange();
  }

  #isNamed(imageID: string): boolean {
    return [...this.tags.values()].some(({ id }) => id === imageID);
  }
}
