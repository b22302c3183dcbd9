/** The runtime's images, for copies between nodes. */
import type { PinnedImage } from "../../shared/cluster/objects.ts";
import type { ImageSource } from "../../shared/protocol/image-transfer.ts";

export interface ImageStore extends ImageSource {
  /** The image with this name. Undefined if the runtime lacks it. */
  named(name: string): Promise<PinnedImage | undefined>;
  /** The runtime's own ID of an image of the cluster. Undefined if it lacks the image. */
  find(imageID: string): Promise<string | undefined>;
  /** Loads and keeps an image. Rejects if the archive has another one. Never changes a tag of the user. */
  load(image: PinnedImage, archive: AsyncIterable<Uint8Array>, signal: AbortSignal): Promise<void>;
  /** Keeps the runtime's image `localID` as the cluster's image `imageID`, so that a prune spares it. */
  keep(imageID: string, localID: string): Promise<void>;
  /** Ends the keeping. Removes the image unless the user has a tag on it. Rejects while containers prevent that. */
  release(imageID: string): Promise<void>;
  /** The IDs of all images, and the cluster's IDs of the kept ones. */
  list(): Promise<{ readonly all: ReadonlySet<string>; readonly kept: ReadonlySet<string> }>;
}
