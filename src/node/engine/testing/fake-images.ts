/** An image store in memory. An image's configuration is its ID, and its layers are short texts. */
import { once } from "node:events";
import { Readable } from "node:stream";
import { text } from "node:stream/consumers";
import { NotFoundError, SystemError } from "../../../base/errors.ts";
import { isBuildName } from "../../../shared/cluster/build-names.ts";
import type { PinnedImage } from "../../../shared/cluster/objects.ts";
import { layerKeysOf, sharedLayers } from "../../../shared/protocol/layer-keys.ts";
import type { EnsureImageInit } from "../engine.ts";
import type { BlobStore, ImageParts } from "../image-parts.ts";
import type { ImageList, ImageStore } from "../image-store.ts";

export class FakeImages implements ImageStore {
  readonly all = new Set<string>();
  readonly marked = new Set<string>();
  /** The names of the user, and those of builds and pulls. */
  readonly tags = new Map<string, PinnedImage>();
  /** The registry's private images by their names, each with its valid login. */
  readonly registry = new Map<string, { readonly image: PinnedImage; readonly login: string }>();
  readonly #watchers = new Set<() => void>();
  /** The layers of each image, also of those that this store lacks. */
  layersOf = (_imageID: string): readonly string[] => [];
  /** The exports that were begun. */
  exports = 0;
  /** The layers that the loaded archives have had. */
  readonly received: string[] = [];
  configOf = (imageID: string): AsyncIterable<Uint8Array> => bytesOf(`<${imageID}>`);

  async named(name: string): Promise<PinnedImage | undefined> {
    return this.tags.get(name);
  }

  async needsLogin(name: string): Promise<boolean> {
    return this.registry.has(name);
  }

  async pull(name: string, { registryAuth, onAdded }: EnsureImageInit): Promise<void> {
    if (this.tags.has(name)) return;
    const offer = this.registry.get(name);
    if (offer === undefined || offer.login !== registryAuth)
      throw new NotFoundError(`No access to image: ${name}`);
    this.tags.set(name, offer.image);
    this.all.add(offer.image.id);
    onAdded?.();
  }

  async find(imageID: string): Promise<string | undefined> {
    return this.all.has(imageID) ? imageID : undefined;
  }

  async sizeOf(imageID: string): Promise<number | undefined> {
    return this.all.has(imageID) ? imageID.length : undefined;
  }

  async export(imageID: string, blobs: BlobStore): Promise<ImageParts | undefined> {
    if (!this.all.has(imageID)) return undefined;
    this.exports += 1;
    const diffIDs = [...this.layersOf(imageID)];
    const add = async (bytes: AsyncIterable<Uint8Array>) => ({
      mediaType: "fake",
      ...(await blobs.add(bytes)),
    });
    const config = await add(this.configOf(imageID));
    const layers = await Promise.all(diffIDs.map((layer) => add(bytesOf(`<${layer}>`))));
    const manifest = await add(bytesOf(config.digest));
    return { manifest, config, layers, diffIDs };
  }

  async layerKeys(): Promise<readonly string[]> {
    return [...this.all].flatMap((imageID) => layerKeysOf(this.layersOf(imageID)));
  }

  async load({ id }: PinnedImage, archive: AsyncIterable<Uint8Array>): Promise<void> {
    const content = await text(archive);
    const has = (part: string) => content.includes(`<${part}>`);
    if (!has(id)) throw new SystemError("the archive has another image");
    const layers = this.layersOf(id);
    const needed = layers.slice(sharedLayers(layers, await this.layerKeys()));
    if (!needed.every(has)) throw new SystemError("the archive lacks a layer");
    this.received.push(...layers.filter(has));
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

  async list(imageIDs: readonly string[]): Promise<ImageList> {
    const shared = new Set([...this.marked].filter((id) => this.#isNamed(id)));
    const held = new Set(imageIDs.filter((id) => this.all.has(id)));
    return { held, marked: new Set(this.marked), shared };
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

function bytesOf(content: string): AsyncIterable<Uint8Array> {
  return Readable.from([Buffer.from(content)]);
}
