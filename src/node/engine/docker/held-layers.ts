/**
 * Knows the layers that the Engine has. The first transfer needs a list of all images, and later ones follow the events.
 * The list omits the layers, so each image is inspected once.
 */
import { SystemError } from "../../../base/errors.ts";
import { decodeImageRows, decodeInfo } from "../../../shared/docker/engine-objects.ts";
import { LAYER_KEYS_MAX, layerKeysOf } from "../../../shared/protocol/layer-keys.ts";
import type { Descriptor } from "../image-parts.ts";
import type { EngineClient } from "./engine-client.ts";
import { ImageChanges } from "./image-changes.ts";
import type { ImageExports } from "./image-exports.ts";
import { inspectImage } from "./inspect-image.ts";
import { hasContainerdStore } from "./store-kind.ts";

interface Layers {
  readonly keys: readonly string[];
  /** The blobs in the Engine. Undefined until a load has needed or brought them. */
  blobs?: readonly Descriptor[] | undefined;
}

export class HeldLayers {
  readonly changes = new ImageChanges();
  readonly #client: EngineClient;
  readonly #exports: Pick<ImageExports, "describe">;
  /** The layers by the image's ID, the newest last. */
  #images = new Map<string, Layers>();

  constructor(client: EngineClient, exports: Pick<ImageExports, "describe">) {
    this.#client = client;
    this.#exports = exports;
  }

  /** The keys of the Engine's layers. Beyond the limit, the layers of the newest images count. */
  async keys(): Promise<readonly string[]> {
    await this.changes.read((changed) => (changed ? this.#inspect(changed) : this.#list()));
    const all = new Set([...this.#images.values()].reverse().flatMap(({ keys }) => keys));
    return [...all].slice(0, LAYER_KEYS_MAX);
  }

  noteLoad(imageID: string, diffIDs: readonly string[], blobs: Layers["blobs"]): void {
    this.#images.set(imageID, { keys: layerKeysOf(diffIDs), blobs });
  }

  /** The blobs of these lowest layers, from an image of the last `keys`. Empty with the classic store, which has none. */
  async blobsOf(diffIDs: readonly string[], signal: AbortSignal): Promise<readonly Descriptor[]> {
    const key = layerKeysOf(diffIDs).at(-1) ?? "";
    const holders = [...this.#images].filter(([, { keys }]) => keys.includes(key));
    const [imageID, layers] = holders.find(([, { blobs }]) => blobs) ?? holders[0] ?? [];
    if (imageID === undefined || layers === undefined) throw lacksLayer();
    layers.blobs ??= await this.#describe(imageID, signal);
    return layers.blobs.slice(0, diffIDs.length);
  }

  /** Reads all images. The Engine lists the newest images first. */
  async #list(): Promise<void> {
    const rows = decodeImageRows(await this.#client.call("GET", "/images/json"));
    const entries = rows.map(async ({ Id }) => [Id, await this.#layersOf(Id)] as const);
    this.#images = new Map((await Promise.all(entries)).reverse());
  }

  async #inspect(idsOrNames: readonly string[]): Promise<void> {
    for (const idOrName of idsOrNames) {
      const image = await inspectImage(this.#client, idOrName);
      if (image === undefined) this.#images.delete(idOrName);
      else if (!this.#images.has(image.Id)) this.noteLoad(image.Id, image.RootFS.Layers, undefined);
    }
  }

  async #describe(imageID: string, signal: AbortSignal): Promise<readonly Descriptor[]> {
    if (!hasContainerdStore(decodeInfo(await this.#client.call("GET", "/info")))) return [];
    const image = await inspectImage(this.#client, imageID);
    if (image === undefined) throw lacksLayer();
    return (await this.#exports.describe(image, signal)).layers;
  }

  async #layersOf(imageID: string): Promise<Layers> {
    const known = this.#images.get(imageID);
    if (known !== undefined) return known;
    return { keys: layerKeysOf((await inspectImage(this.#client, imageID))?.RootFS.Layers ?? []) };
  }
}

function lacksLayer(): SystemError {
  return new SystemError("the archive lacks a layer that this node needs");
}
