/** Follows the leader's list of images: reports the node's images, writes the archives that it asks for, and removes the rest. */
import { type Clock, within } from "../../../base/clock.ts";
import { Reconciler } from "../../../base/lifecycle.ts";
import type { Logger } from "../../../base/logger.ts";
import type { PinnedImage } from "../../../shared/cluster/objects.ts";
import type {
  ImageArchive,
  ImageReport,
  ImageRequest,
  KeptImage,
} from "../../../shared/protocol/image-transfer.ts";
import type { ImageStore } from "../../engine/image-store.ts";
import { ArchiveWrites } from "./archive-writes.ts";
import type { ImageArchives } from "./image-archives.ts";

/** The pause before another attempt to remove an image that containers still use. */
const RELEASE_AGAIN_MS = 30_000;
/** The time after which a node leaves its cluster, also if its Engine does not answer. */
const CLEAR_MS_MAX = 5_000;

export interface KeptImagesComponents {
  readonly store: ImageStore;
  readonly archives: ImageArchives;
  readonly clock: Clock;
  readonly log: Logger;
  /** Brings the image into the Engine. */
  readonly fetch: (image: PinnedImage, signal: AbortSignal) => Promise<unknown>;
}

interface Wanted {
  readonly images: readonly KeptImage[];
  readonly report: (held: ImageReport) => void;
  /** Images whose archive has failed. The next list brings another attempt. */
  readonly failed: Set<string>;
}

export class KeptImages {
  readonly #components: KeptImagesComponents;
  readonly #loop: Reconciler;
  readonly #writes: ArchiveWrites;
  /** The leader's last list. Nothing is removed before the first one. */
  #wanted: Wanted | undefined;
  /** Ends the reading of the Engine's events. */
  #watching: AbortController | undefined;
  /** The leader's requests for archives are served one at a time. */
  #archiving: { readonly imageID: string; readonly abort: AbortController } | undefined;
  #isStopped = false;

  constructor(components: KeptImagesComponents) {
    const { clock, log } = components;
    this.#components = components;
    this.#writes = new ArchiveWrites({
      ...components,
      onEnded: (imageID, isWritten) => {
        if (isWritten) log.info("an archive of an image was written", { imageID });
        this.markDirty();
      },
    });
    this.#loop = new Reconciler({
      clock,
      retryMs: RELEASE_AGAIN_MS,
      pass: () => this.#reconcile(),
      onError: (error) => log.debug("the kept images are checked again later", { error }),
    });
  }

  keep(images: readonly KeptImage[], report: Wanted["report"]): void {
    if (this.#isStopped) return;
    this.#wanted = { images, report, failed: new Set() };
    if (!this.#isNeeded(this.#archiving?.imageID)) this.#archiving?.abort.abort();
    this.#writes.retain((id) => this.#isNeeded(id));
    if (images.length === 0) this.#unwatch();
    else if (this.#watching === undefined) void this.#watch();
    this.markDirty();
  }

  /** The image's archive, which is written first if only the Engine has the image. */
  read(request: ImageRequest): Promise<ImageArchive | undefined> {
    return this.#writes.read(request);
  }

  markDirty(): void {
    this.#loop.markDirty();
  }

  /** The node has left its cluster: removes all archives and releases all images. */
  async clear(): Promise<void> {
    this.keep([], () => {});
    await within(this.#components.clock, CLEAR_MS_MAX, this.#loop.idle());
  }

  /** Stops, and does not wait for the Engine. The next daemon repeats an unfinished pass. */
  stop(): void {
    this.#isStopped = true;
    this.#unwatch();
    this.#archiving?.abort.abort();
    this.#writes.retain(() => false);
    void this.#loop.stop();
  }

  async #reconcile(): Promise<void> {
    if (this.#wanted === undefined) return;
    const { store, archives } = this.#components;
    const { images, report, failed } = this.#wanted;
    // An archive that is finished during this pass must not be written again.
    const wasArchiving = this.#archiving !== undefined;
    const archived = await archives.retain((id) => this.#isNeeded(id));
    const imageIDs = images.map(({ id }) => id);
    const { held: inEngine, marked, shared } = await store.list(imageIDs);
    const held = imageIDs.filter((id) => inEngine.has(id) || archived.has(id));
    const due = images.filter(({ id, isRequired }) => isRequired && !archived.has(id));
    const open = due.filter(({ id }) => !failed.has(id));
    report({ imageIds: held, archivedIds: [...archived], pendingIds: open.map(({ id }) => id) });
    // A newer list has marked the loop dirty, and may need the images that this one lacks.
    if (images !== this.#wanted.images || this.#isStopped) return;
    // The node's own images come first, because they may be the only copies.
    const next = open.find(({ id }) => inEngine.has(id)) ?? open[0];
    if (next !== undefined && !wasArchiving) void this.#archive(next);
    const surplus = [...marked].filter((id) => shared.has(id) || !held.includes(id));
    await Promise.all(surplus.map((id) => store.release(id)));
  }

  /** Writes an image's archive. The archive comes from the node's own Engine, which has checked a fetched image. */
  async #archive(image: PinnedImage): Promise<void> {
    const { store, log, fetch } = this.#components;
    const [imageID, abort] = [image.id, new AbortController()];
    this.#archiving = { imageID, abort };
    try {
      if ((await store.find(imageID)) === undefined) await fetch(image, abort.signal);
      abort.signal.throwIfAborted();
      await this.#writes.ensure(imageID);
    } catch (error) {
      if (abort.signal.aborted) return;
      // A list that has arrived meanwhile brings no attempt, so that the leader learns of the failure.
      this.#wanted?.failed.add(imageID);
      log.warn("this node cannot keep an archive of an image", {
        imageID,
        reason: error,
      });
    } finally {
      this.#archiving = undefined;
      this.markDirty();
    }
  }

  /** Follows the Engine's changes of images. After a restart of the Engine, the leader's next list begins another watch. */
  async #watch(): Promise<void> {
    const { store, log } = this.#components;
    const watching = new AbortController();
    this.#watching = watching;
    try {
      await store.watch(() => this.markDirty(), watching.signal);
    } catch (error) {
      log.debug("the events of images have ended", { reason: error });
    }
    if (this.#watching === watching) this.#watching = undefined;
  }

  #unwatch(): void {
    this.#watching?.abort();
    this.#watching = undefined;
  }

  #isNeeded(imageID: string | undefined): boolean {
    return this.#wanted?.images.some(({ id }) => id === imageID) === true;
  }
}
