/** Joins an image's blobs into an archive for one receiver. */
import type { ImageArchive } from "../../../shared/protocol/image-transfer.ts";
import { sharedLayers } from "../../../shared/protocol/layer-keys.ts";
import { listsOf, packed, pathOf } from "../../engine/docker/archive-layout.ts";
import { BLOCK_BYTES } from "../../engine/docker/tar-headers.ts";
import type { BlobStore, ImageParts } from "../../engine/image-parts.ts";

/** Leaves out the layers of `layerKeys`. The manifest and the configuration come first, as completed-archive.ts expects. */
export function archiveOf(
  parts: ImageParts,
  blobs: Pick<BlobStore, "read">,
  layerKeys: readonly string[],
): ImageArchive {
  const { manifest, config, layers, diffIDs } = parts;
  const sent = [manifest, config, ...layers.slice(sharedLayers(diffIDs, layerKeys))];
  const files = [...new Map(sent.map((blob) => [pathOf(blob), blob]))].map(
    ([name, { digest, size }]) => ({ name, size, read: () => blobs.read(digest) }),
  );
  const entries = [...listsOf(parts), ...files];
  async function* chunks(): AsyncIterable<Uint8Array> {
    yield* packed(entries);
    yield Buffer.alloc(2 * BLOCK_BYTES);
  }
  return { chunks: chunks(), sizeBytes: entries.reduce((sum, { size }) => sum + size, 0) };
}
