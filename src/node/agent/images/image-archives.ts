/**
 * Images as files in the node's data directory, where no prune of the Engine reaches them. An image's archive is a list of
 * blobs, `ID.json`. Images share their blobs.
 */
import { existsSync, statSync } from "node:fs";
import { readdir, rm } from "node:fs/promises";
import { join } from "node:path";
import * as v from "valibot";
import { type FileFormat, formatFields, readFormatted } from "../../../base/disk/file-format.ts";
import { readIfPresent, replaceFile, syncEntries } from "../../../base/disk/files.ts";
import { Serial } from "../../../base/serial.ts";
import type { ImageArchive } from "../../../shared/protocol/image-transfer.ts";
import {
  type BlobStore,
  blobsOf,
  type ImageParts,
  ImagePartsSchema,
} from "../../engine/image-parts.ts";
import { archiveOf } from "./archive-stream.ts";
import { BlobFiles, chunksOf, fileNameOf } from "./blob-files.ts";

const FORMAT: FileFormat = { current: 1, since: "0.9.0", migrations: [] };
/** `ID.tar` is the earlier format: the whole output of `docker save`. It is only read. */
const ARCHIVE_NAME = /^([0-9a-f]{64})\.(?:json|tar)$/;

export class ImageArchives {
  readonly #directory: string;
  readonly #blobs: BlobFiles;
  /** Writes take turns, so that a layer of two new images is exported once. */
  readonly #turns = new Serial();
  /** The writes that run or wait. */
  #writes = 0;

  constructor(directory: string) {
    this.#directory = directory;
    this.#blobs = new BlobFiles(directory);
  }

  /**
   * Removes the files that no needed image has, and the remains of a crash. During a write it removes nothing, because
   * the new image may have any blob. Resolves with the IDs of the needed images that have a complete archive.
   */
  async retain(isNeeded: (imageID: string) => boolean): Promise<ReadonlySet<string>> {
    if (this.#writes > 0) return (await this.#survey(isNeeded)).complete;
    return await this.#turns.run(async () => {
      const { complete, surplus } = await this.#survey(isNeeded);
      for (const name of surplus) await rm(join(this.#directory, name), { force: true });
      return complete;
    });
  }

  has(imageID: string): boolean {
    return this.read(imageID) !== undefined;
  }

  /** Undefined if the node has no complete archive of the image. Leaves out the layers of `layerKeys`. */
  read(imageID: string, layerKeys: readonly string[] = []): ImageArchive | undefined {
    const parts = this.#partsOf(imageID);
    if (parts !== undefined && blobsOf(parts).every((blob) => this.#blobs.has(blob))) {
      return archiveOf(parts, this.#blobs, layerKeys);
    }
    const path = this.#pathOf(imageID, "tar");
    const sizeBytes = statSync(path, { throwIfNoEntry: false })?.size;
    return sizeBytes === undefined ? undefined : { chunks: chunksOf(path), sizeBytes };
  }

  /** `fill` adds the image's blobs. The archive is complete and on the disk when it resolves. */
  async write(imageID: string, fill: (blobs: BlobStore) => Promise<ImageParts>): Promise<void> {
    const path = this.#pathOf(imageID, "json");
    this.#writes += 1;
    try {
      await this.#turns.run(async () => {
        const parts = await fill(this.#blobs);
        await syncEntries(this.#directory);
        await replaceFile(path, JSON.stringify({ ...formatFields(FORMAT), ...parts }));
        await rm(this.#pathOf(imageID, "tar"), { force: true });
      });
    } finally {
      this.#writes -= 1;
    }
  }

  async #survey(isNeeded: (imageID: string) => boolean) {
    const names = existsSync(this.#directory) ? await readdir(this.#directory) : [];
    const imageIDs = names.map((name) => name.replace(ARCHIVE_NAME, "sha256:$1")).filter(isNeeded);
    const needed = new Set(imageIDs.flatMap((imageID) => this.#namesOf(imageID)));
    return {
      complete: new Set(imageIDs.filter((imageID) => this.has(imageID))),
      surplus: names.filter((name) => !needed.has(name)),
    };
  }

  #namesOf(imageID: string): readonly string[] {
    const parts = this.#partsOf(imageID);
    const blobs = parts === undefined ? [] : blobsOf(parts);
    const names = blobs.map(({ digest }) => fileNameOf(digest, "blob"));
    return [fileNameOf(imageID, "json"), fileNameOf(imageID, "tar"), ...names];
  }

  /** A damaged list counts as missing, and the next write replaces it. */
  #partsOf(imageID: string): ImageParts | undefined {
    const path = this.#pathOf(imageID, "json");
    const text = readIfPresent(path);
    if (text === undefined) return undefined;
    try {
      return v.parse(ImagePartsSchema, readFormatted(path, text, FORMAT));
    } catch (error) {
      if (error instanceof SyntaxError || v.isValiError(error)) return undefined;
      throw error;
    }
  }

  #pathOf(imageID: string, extension: "json" | "tar"): string {
    return join(this.#directory, fileNameOf(imageID, extension));
  }
}
