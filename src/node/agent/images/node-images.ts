/** A node's part in images without a registry: it fetches them for tasks, keeps them, and sends them to other nodes. */
import { once } from "node:events";
import { pipeline } from "node:stream/promises";
import { type Clock, within } from "../../../base/clock.ts";
import { messageOf } from "../../../base/errors.ts";
import { Reconciler } from "../../../base/lifecycle.ts";
import type { Logger } from "../../../base/logger.ts";
import type { ImageCopy, PinnedImage } from "../../../shared/cluster/objects.ts";
import {
  type ImageHandler,
  type KeptImage,
  SIZE_HEADER,
} from "../../../shared/protocol/image-transfer.ts";
import type { ImageStore } from "../../runtime/image-store.ts";
import { fetchImage, type ImageFetchInit, type LeaderLink, requestOn } from "./image-fetch.ts";

/** The pause before another attempt to remove an image that containers still use. */
const RELEASE_AGAIN_MS = 30_000;
/** A node leaves its cluster after this time, also if its Engine does not answer. */
const CLEAR_MS_MAX = 5_000;

export interface NodeImagesComponents {
  readonly store: ImageStore;
  readonly clock: Clock;
  readonly log: Logger;
}

/** One transfer, which ends when nothing waits for it. */
interface Fetch {
  readonly done: Promise<void>;
  readonly abort: AbortController;
  readonly waiting: Set<ImageFetchInit>;
}

export class NodeImages implements ImageHandler {
  readonly #components: NodeImagesComponents;
  readonly #loop: Reconciler;
  /** By the image's ID. */
  readonly #fetches = new Map<string, Fetch>();
  #leader: LeaderLink | undefined;
  #session = new AbortController();
  /** The leader's last list. No image is released before the first one. */
  #wanted:
    | { readonly images: readonly KeptImage[]; readonly report: (ids: readonly string[]) => void }
    | undefined;

  constructor(components: NodeImagesComponents) {
    const { clock, log } = components;
    this.#components = components;
    this.#loop = new Reconciler({
      clock,
      retryMs: RELEASE_AGAIN_MS,
      pass: () => this.#reconcile(),
      onError: (error) => log.debug("the kept images are checked again later", { error }),
    });
  }

  /** Undefined when the session has ended. That cuts all transfers. */
  setLeader(connect: LeaderLink["connect"] | undefined): void {
    this.#session.abort();
    this.#session = new AbortController();
    this.#leader = connect && { connect, signal: this.#session.signal };
  }

  /** The node has left its cluster: releases all images. */
  async clear(): Promise<void> {
    this.keep([], () => {});
    await within(this.#components.clock, CLEAR_MS_MAX, this.#loop.idle());
  }

  /** Does not wait for the Engine. The next daemon repeats an unfinished pass. */
  stop(): void {
    this.setLeader(undefined);
    void this.#loop.stop();
  }

  /** Whether the user has an image of this name on the node. */
  async has(name: string): Promise<boolean> {
    return (await this.#components.store.named(name)) !== undefined;
  }

  /** Resolves with the runtime's name for the image: `name` if that is the same image, and otherwise an ID. */
  async provide(name: string, image: PinnedImage, init: ImageFetchInit): Promise<string> {
    const { store } = this.#components;
    const own = await store.named(name);
    if (own?.id === image.id) return name;
    // In the other kind of image store, the same image has another ID.
    if (own?.content === image.content) await store.keep(image.id, own.id);
    const localID = (await store.find(image.id)) ?? (await this.#fetch(image, init));
    return localID === own?.id ? name : localID;
  }

  keep(images: readonly KeptImage[], report: (imageIDs: readonly string[]) => void): void {
    this.#wanted = { images, report };
    this.#loop.markDirty();
  }

  send(transferID: string, imageID: string): void {
    this.#send(transferID, imageID).catch((error: unknown) => {
      this.#components.log.info("an image was not sent", { imageID, reason: messageOf(error) });
    });
  }

  async #send(transferID: string, imageID: string): Promise<void> {
    if (this.#leader === undefined) return;
    const { connect, signal } = this.#leader;
    const socket = await connect();
    const closed = new AbortController();
    try {
      const request = requestOn(socket, "PUT", `/${transferID}`, signal);
      request.once("close", () => closed.abort());
      const archive = await this.#components.store.save(imageID, closed.signal);
      // Without an archive the body is empty, and the receiver turns to another node.
      request.setHeader(SIZE_HEADER, archive?.sizeBytes ?? 0).flushHeaders();
      await Promise.all([once(request, "response"), pipeline(archive?.stream ?? [], request)]);
    } finally {
      socket.destroy();
    }
  }

  /** Resolves with the runtime's ID of the image. Callers at the same time share one transfer. */
  async #fetch(image: PinnedImage, init: ImageFetchInit): Promise<string> {
    init.signal.throwIfAborted();
    const fetch = this.#fetches.get(image.id) ?? this.#begin(image);
    const aborted = Promise.withResolvers<never>();
    const onAbort = () => aborted.reject(init.signal.reason);
    init.signal.addEventListener("abort", onAbort);
    fetch.waiting.add(init);
    try {
      await Promise.race([fetch.done, aborted.promise]);
    } finally {
      init.signal.removeEventListener("abort", onAbort);
      fetch.waiting.delete(init);
      if (fetch.waiting.size === 0) {
        this.#fetches.delete(image.id);
        fetch.abort.abort();
      }
    }
    return (await this.#components.store.find(image.id)) ?? image.id;
  }

  #begin(image: PinnedImage): Fetch {
    const { log } = this.#components;
    const [abort, waiting] = [new AbortController(), new Set<ImageFetchInit>()];
    const onProgress = (copy: ImageCopy) => {
      for (const each of waiting) each.onProgress(copy);
    };
    const components = { ...this.#components, leader: () => this.#leader };
    const done = fetchImage(components, image, { signal: abort.signal, onProgress }).then(() => {
      log.info("an image was copied from another node", { imageID: image.id });
      this.#loop.markDirty();
    });
    const fetch = { done, abort, waiting };
    this.#fetches.set(image.id, fetch);
    return fetch;
  }

  async #reconcile(): Promise<void> {
    if (this.#wanted === undefined) return;
    const { store } = this.#components;
    const { images, report } = this.#wanted;
    // An image that arrives during this pass must not be fetched again.
    const arriving = new Set(this.#fetches.keys());
    const { all, kept } = await store.list();
    const held = images.map(({ id }) => id).filter((id) => kept.has(id) || all.has(id));
    for (const id of held) if (!kept.has(id)) await store.keep(id, id);
    report(held);
    for (const image of images) {
      const isComing = arriving.has(image.id) || this.#fetches.has(image.id);
      if (image.isRequired && !held.includes(image.id) && !isComing) this.#fetchCopy(image);
    }
    // A newer list may need the images that this one lacks.
    if (images !== this.#wanted.images) return;
    await Promise.all([...kept].filter((id) => !held.includes(id)).map((id) => store.release(id)));
  }

  #fetchCopy(image: PinnedImage): void {
    const init = { signal: this.#session.signal, onProgress: () => {} };
    this.#fetch(image, init).catch((error: unknown) => {
      const fields = { imageID: image.id, reason: messageOf(error) };
      this.#components.log.warn("this node cannot keep a second copy of an image", fields);
    });
  }
}
