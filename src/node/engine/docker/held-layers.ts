/** Knows the layers that the Engine has. Its list of images omits them, so each image is inspected once. */
import { SystemError } from "../../../base/errors.ts";
import { decodeImageRows, decodeInfo } from "../../../shared/docker/engine-objects.ts";
import { LAYER_KEYS_MAX, layerKeysOf } from "../../../shared/protocol/layer-keys.ts";
import type { Descriptor } from "../image-parts.ts";
import type { EngineClient } from "./engine-client.ts";
import type { ImageExports } from "./image-exports.ts";
import { inspectImage } from "./inspect-image.ts";
import { hasContainerdStore } from "./store-kind.ts";

interface Layers {
  readonly keys: readonly string[];
  /** The blobs in the Engine. Undefined until a load has needed or brought them. */
  blobs?: readonly Descriptor[] | undefined;
}

export class HeldLayers {
  readonly #client: EngineClient;
  readonly #exports: Pick<ImageExports, "describe">;
  /** By the image's ID. */
  #images = new Map<string, Layers>();

  constructor(client: EngineClient, exports: Pick<ImageExports, "describe">) {
    this.#client = client;
    this.#exports = exports;
  }

  /** Beyond the limit, the layers of the newest images count. The Engine lists those first. */
  async keys(): Promise<readonly string[]> {
    const rows = decodeImageRows(await this.#client.call("GET", "/images/json"));
    const entries = rows.map(async ({ Id }) => [Id, await this.#layersOf(Id)] as const);
    this.#images = new Map(await Promise.all(entries));
    const all = new Set([...this.#images.values()].flatMap(({ keys }) => keys));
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
