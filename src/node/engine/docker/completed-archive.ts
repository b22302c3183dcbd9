/**
 * Completes an archive that lacks layers, for containerd's store. That store runs an image only if it has the very blobs
 * that the manifest names. Its own copy of a layer may be compressed differently, so the manifest must name that copy.
 */
import * as v from "valibot";
import {
  blobOf,
  ConfigSchema,
  type Descriptor,
  ManifestSchema,
  parsedJson,
} from "../image-parts.ts";
import { entryOf, indexOf, packed, pathOf } from "./archive-layout.ts";

/** A manifest without `mediaType` has this type. */
const OCI_MANIFEST = "application/vnd.oci.image.manifest.v1+json";

/** The Engine's own blobs of these lowest layers. Empty if its store has no blobs. */
export type OwnBlobs = (diffIDs: readonly string[]) => Promise<readonly Descriptor[]>;

export class CompletedArchive {
  /** The layers of the completed manifest. Undefined if the archive is in another order, and so complete. */
  layers: readonly Descriptor[] | undefined;
  readonly #ownBlobs: OwnBlobs;
  /** An archive that may lack layers has the manifest as its first blob, and then the configuration. */
  #manifest: v.InferOutput<typeof ManifestSchema> | undefined;
  #diffIDs: readonly string[] | undefined;
  #blobs = 0;
  /** The paths of the manifest's layers that the archive has not had so far. */
  #absent = new Set<string>();

  constructor(ownBlobs: OwnBlobs) {
    this.#ownBlobs = ownBlobs;
  }

  /** `content` is undefined for a large file. */
  onFile(name: string, content: Buffer | undefined): void {
    if (!name.startsWith("blobs/")) return;
    this.#absent.delete(name);
    this.#blobs += 1;
    if (this.#blobs === 1) {
      this.#manifest = parsedJson(ManifestSchema, content);
      this.#absent = new Set(this.#manifest?.layers.map(pathOf));
    } else if (this.#blobs === 2 && this.#manifest && name === pathOf(this.#manifest.config)) {
      this.#diffIDs = parsedJson(ConfigSchema, content)?.rootfs.diff_ids;
    }
  }

  /** The entries to append. The Engine takes the last `index.json`. */
  async *rest(): AsyncIterable<Uint8Array> {
    const [manifest, diffIDs] = [this.#manifest, this.#diffIDs];
    if (manifest === undefined || diffIDs === undefined) return;
    const count = manifest.layers.findLastIndex((layer) => this.#absent.has(pathOf(layer))) + 1;
    const own = count === 0 ? [] : await this.#ownBlobs(diffIDs.slice(0, count));
    this.layers = [...own, ...manifest.layers.slice(own.length)];
    if (own.every(({ digest }, at) => digest === manifest.layers[at]?.digest)) return;
    const bytes = Buffer.from(JSON.stringify({ ...manifest, layers: this.layers }));
    const descriptor = { mediaType: manifest.mediaType ?? OCI_MANIFEST, ...blobOf(bytes) };
    yield* packed([entryOf(pathOf(descriptor), bytes), indexOf(descriptor)]);
  }
}
