/**
 * Images between nodes (docs/internals/decisions/0025). Each transfer is one HTTP request on its own connection to the leader's
 * port. A node that needs an image sends `GET /IMAGE_ID?attempt=N`. A node that was asked for one sends `PUT /TRANSFER_ID`.
 */
import type { PinnedImage } from "../cluster/objects.ts";
import type { ImageUses } from "./image-keys.ts";

/** The ALPN name. */
export const IMAGE_PROTOCOL = "weft-image";
/** The header with the approximate size of the archive. */
export const SIZE_HEADER = "x-weft-size";
/** The header of a GET with the keys of the node's layers (layer-keys.ts), separated by commas. */
export const LAYERS_HEADER = "x-weft-layers";
/** The status of a leader that has its maximum of transfers. The node asks again. */
export const BUSY_STATUS = 429;
/** The time without a byte after which a transfer is cut. An Engine is silent while it prepares or unpacks an archive. */
export const SILENT_MS_MAX = 600_000;

/** An image in the format of `docker save`, without tags. It may lack the layers that its receiver has. */
export interface ImageArchive {
  readonly chunks: AsyncIterable<Uint8Array>;
  readonly sizeBytes: number;
}

export interface ImageRequest {
  readonly imageID: string;
  /** Whether this is the receiver's first attempt. */
  readonly isFirst: boolean;
  /** The layers that the receiver has. */
  readonly layerKeys: readonly string[];
}

export interface ImageSource {
  /** The image's archive. Undefined if the source lacks the image. */
  read(request: ImageRequest): Promise<ImageArchive | undefined>;
  /** Pulls an image with a digest, if its registry demands the login. Undefined for a public image. */
  pinIfPrivate(name: string, login: string, signal: AbortSignal): Promise<PinnedImage | undefined>;
}

export interface KeptImage extends PinnedImage {
  /** The node writes an archive of the image, and fetches the image first if it lacks it. */
  readonly isRequired: boolean;
  /** For an image of a private registry: the keys of its names (image-keys.ts). */
  readonly nameKeys: string[];
}

export interface ImageReport {
  /** The images that the node can send, from its Engine or from an archive. */
  readonly imageIds: string[];
  readonly archivedIds: string[];
  /** The requested archives that the node is writing, or will write next. An archive that has failed is not among them. */
  readonly pendingIds: string[];
}

/** A node's answers to the leader's messages about images. */
export interface ImageHandler {
  /** Replaces the list of the images that services need. `report` gets those that the node has, at each change. */
  keep(images: readonly KeptImage[], report: (held: ImageReport) => void, uses?: ImageUses): void;
  /** Sends an image to the leader, which passes it on. */
  send(transferID: string, request: ImageRequest): void;
}

/** The size in the header. Zero if that is absent or invalid. */
export function sizeIn(headers: Readonly<Record<string, unknown>>): number {
  const size = Number(headers[SIZE_HEADER]);
  return Number.isSafeInteger(size) && size > 0 ? size : 0;
}
