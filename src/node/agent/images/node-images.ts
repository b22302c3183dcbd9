/** A node's part in images without a registry: it fetches them for tasks, keeps them, and sends them to other nodes. */
import { once } from "node:events";
import { pipeline } from "node:stream/promises";
import { isTemporary, UnavailableError } from "../../../base/errors.ts";
import { Serial } from "../../../base/serial.ts";
import type { ImageCopy, PinnedImage } from "../../../shared/cluster/objects.ts";
import { withErrorTrailer } from "../../../shared/protocol/error-trailer.ts";
import { fixedNameOf, type ImageUses, keyOf } from "../../../shared/protocol/image-keys.ts";
import {
  type ImageArchive,
  type ImageHandler,
  type ImageReport,
  type ImageRequest,
  type ImageSource,
  type KeptImage,
  SIZE_HEADER,
} from "../../../shared/protocol/image-transfer.ts";
import { existing } from "./archive-writes.ts";
import { fetchImage, type ImageFetchInit, type LeaderLink, requestOn } from "./image-fetch.ts";
import { KeptImages, type KeptImagesComponents } from "./kept-images.ts";
import { ReleaseImages } from "./release-images.ts";

export interface NodeImagesComponents extends Omit<KeptImagesComponents, "fetch"> {
  /** The file with the names of the images that the node has for releases. */
  readonly path: string;
}

/** One transfer, which ends when nothing waits for it. */
interface Fetch {
  readonly done: Promise<void>;
  readonly abort: AbortController;
  readonly waiting: Set<ImageFetchInit>;
}

export class NodeImages implements ImageHandler, ImageSource {
  readonly #components: NodeImagesComponents;
  readonly #kept: KeptImages;
  readonly #ofReleases: ReleaseImages;
  /** By the image's ID. */
  readonly #fetches = new Map<string, Fetch>();
  readonly #turns = new Serial();
  /** The leader's last list. */
  #listed: readonly KeptImage[] | undefined;
  #leader: LeaderLink | undefined;
  #session = new AbortController();

  constructor(components: NodeImagesComponents) {
    this.#components = components;
    this.#ofReleases = new ReleaseImages(components);
    this.#kept = new KeptImages({
      ...components,
      fetch: (image, signal) => this.#fetch(image, { signal, onProgress: () => {} }),
    });
  }

  /** Undefined when the session has ended. That cuts all transfers. */
  setLeader(connect: LeaderLink["connect"] | undefined): void {
    this.#session.abort();
    this.#session = new AbortController();
    this.#leader = connect && { connect, signal: this.#session.signal };
  }

  /** The node has left its cluster. */
  clear(): Promise<void> {
    this.#ofReleases.follow(undefined);
    return this.#kept.clear();
  }

  stop(): void {
    this.setLeader(undefined);
    this.#kept.stop();
    this.#ofReleases.stop();
  }

  /** The node has pulled an image that it lacked. */
  notePull(image: string): void {
    this.#ofReleases.notePull(image);
  }

  /** Whether the user has an image of this name on the node. */
  async has(name: string): Promise<boolean> {
    return (await this.#components.store.named(name)) !== undefined;
  }

  async pinIfPrivate(
    name: string,
    login: string,
    signal: AbortSignal,
  ): Promise<PinnedImage | undefined> {
    const { store } = this.#components;
    if (!(await store.needsLogin(name, signal))) return undefined;
    const onAdded = () => this.#ofReleases.adopt(name);
    await store.pull(name, { registryAuth: login, signal, onAdded });
    return existing(await store.named(name));
  }

  /** The cluster's pin of a private image. Undefined if it has none. */
  pinOf(image: string): PinnedImage | undefined {
    const name = fixedNameOf(image);
    if (name === undefined) return undefined;
    if (this.#listed === undefined)
      throw new UnavailableError("the image waits for a leading manager");
    return this.#listed.find(({ nameKeys }) => nameKeys.includes(keyOf(name)));
  }

  /** Resolves with the Engine's name for the image: `name` if that is the same image, and otherwise an ID. */
  async provide(name: string, image: PinnedImage, init: ImageFetchInit): Promise<string> {
    const { store } = this.#components;
    const own = await store.named(name);
    if (own?.id === image.id) return name;
    // In the other kind of image store, the same image has another ID.
    if (own?.content === image.content) store.recognize(image.id, own.id);
    const localID = (await store.find(image.id)) ?? (await this.#fetch(image, init));
    return localID === own?.id ? name : localID;
  }

  keep(images: readonly KeptImage[], report: (held: ImageReport) => void, uses?: ImageUses): void {
    this.#listed = images;
    this.#kept.keep(images, report);
    this.#ofReleases.follow(uses);
  }

  read(request: ImageRequest): Promise<ImageArchive | undefined> {
    return this.#kept.read(request);
  }

  send(transferID: string, request: ImageRequest): void {
    this.#send(transferID, request).catch((error: unknown) => {
      const fields = { imageID: request.imageID, reason: error };
      this.#components.log.info("an image was not sent", fields);
    });
  }

  async #send(transferID: string, asked: ImageRequest): Promise<void> {
    if (this.#leader === undefined) return;
    const { connect, signal } = this.#leader;
    const socket = await connect();
    try {
      const request = requestOn(socket, "PUT", `/${transferID}`, signal);
      const read = this.read(asked);
      async function* chunks(): AsyncIterable<Uint8Array> {
        yield* existing(await read).chunks;
      }
      const archive = await read.catch(() => undefined);
      request.setHeader(SIZE_HEADER, archive?.sizeBytes ?? 0).flushHeaders();
      const sent = pipeline(withErrorTrailer(chunks(), request), request);
      await Promise.all([once(request, "response"), sent]);
    } finally {
      socket.destroy();
    }
  }

  /** Resolves with the Engine's ID of the image. Callers at the same time share one transfer. */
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
    const [abort, waiting] = [new AbortController(), new Set<ImageFetchInit>()];
    const onProgress = (copy: ImageCopy) => {
      for (const each of waiting) each.onProgress(copy);
    };
    const done = this.#load(image, { signal: abort.signal, onProgress });
    const fetch = { done, abort, waiting };
    this.#fetches.set(image.id, fetch);
    return fetch;
  }

  async #load(image: PinnedImage, init: ImageFetchInit): Promise<void> {
    if (!(await this.#restore(image, init.signal))) {
      const components = { ...this.#components, leader: () => this.#leader, turns: this.#turns };
      await fetchImage(components, image, init);
      this.#components.log.info("an image was copied from another node", { imageID: image.id });
    }
    this.#kept.markDirty();
  }

  /** Loads the node's own archive. False if it has none, or a damaged one. */
  async #restore(image: PinnedImage, signal: AbortSignal): Promise<boolean> {
    const { store, archives, log } = this.#components;
    const archive = archives.read(image.id);
    if (archive === undefined) return false;
    try {
      await store.load(image, archive.chunks, signal);
      log.info("an image was loaded from its archive", { imageID: image.id });
      return true;
    } catch (error) {
      if (isTemporary(error) || signal.aborted) throw error;
      const fields = { imageID: image.id, reason: error };
      log.warn("the archive of an image cannot be loaded", fields);
      return false;
    }
  }
}
