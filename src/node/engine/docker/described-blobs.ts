/** A store that claims to have every blob but the wanted ones. So a push brings only an image's description. */
import { buffer } from "node:stream/consumers";
import { type Blob, type BlobStore, blobOf, ManifestSchema, parsedJson } from "../image-parts.ts";

export class DescribedBlobs implements BlobStore {
  /** The manifests and configurations, by their digests. */
  readonly #files = new Map<string, Buffer>();
  /** The configurations that the manifests name. A push sends manifests last, so these come with a second push. */
  readonly #wanted = new Set<string>();

  sizeOf(digest: string): number | undefined {
    return this.#files.get(digest)?.length ?? (this.#wanted.has(digest) ? undefined : 0);
  }

  async add(bytes: AsyncIterable<Uint8Array>): Promise<Blob> {
    const file = await buffer(bytes);
    const blob = blobOf(file);
    this.#files.set(blob.digest, file);
    const manifest = parsedJson(ManifestSchema, file);
    if (manifest !== undefined) this.#wanted.add(manifest.config.digest);
    return blob;
  }

  async *read(digest: string): AsyncIterable<Uint8Array> {
    yield this.#files.get(digest) ?? Buffer.alloc(0);
  }
}
