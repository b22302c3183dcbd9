/** The Engine's images, for copies between nodes. */
import type { PinnedImage } from "../../shared/cluster/objects.ts";
import type { EnsureImageInit } from "./engine.ts";
import type { BlobStore, ImageParts } from "./image-parts.ts";

export interface ImageStore {
  /** The image with this name. Undefined if the Engine lacks it. */
  named(name: string): Promise<PinnedImage | undefined>;
  /** Whether the image's registry refuses a client without a login. Rejects if the registry does not answer. */
  needsLogin(name: string, signal: AbortSignal): Promise<boolean>;
  /** As the Engine's `ensureImage`. */
  pull(name: string, init: EnsureImageInit): Promise<void>;
  /** The Engine's own ID of an image of the cluster. Undefined if it lacks the image. */
  find(imageID: string): Promise<string | undefined>;
  /** The size of all the image's layers. Undefined if the Engine lacks the image. */
  sizeOf(imageID: string): Promise<number | undefined>;
  /** Adds those of the image's blobs that `blobs` lacks. Undefined if the Engine lacks the image. */
  export(imageID: string, blobs: BlobStore, signal: AbortSignal): Promise<ImageParts | undefined>;
  /** The layers that an archive for this Engine can leave out. */
  layerKeys(): Promise<readonly string[]>;
  /** Loads an image. The archive may lack the layers of the last `layerKeys`. Rejects if the archive has another one. Never changes a tag of the user. */
  load(image: PinnedImage, archive: AsyncIterable<Uint8Array>, signal: AbortSignal): Promise<void>;
  /** Notes that the Engine's image `localID` is the cluster's image `imageID`. */
  recognize(imageID: string, localID: string): void;
  /** Removes Weft's mark, and with it an image without a name of the user. Rejects while containers prevent that. */
  release(imageID: string): Promise<void>;
  /** The names of the images that `weft deploy` has built on this Engine. */
  builds(): Promise<readonly string[]>;
  /** Removes a build's name or one with a digest. An image with a tag of the user stays. Rejects while containers prevent it. */
  remove(name: string): Promise<void>;
  /** Lists these images, and those with Weft's mark. */
  list(imageIDs: readonly string[]): Promise<ImageList>;
  /** Calls `onChange` when images or tags come and go. Ends when the Engine does. */
  watch(onChange: () => void, signal: AbortSignal): Promise<void>;
}

/** Images by their IDs in the cluster. */
export interface ImageList {
  /** Those of the given images that the Engine has. */
  readonly held: ReadonlySet<string>;
  /** The images with Weft's mark. */
  readonly marked: ReadonlySet<string>;
  /** The marked images that also have a name of the user. */
  readonly shared: ReadonlySet<string>;
}
