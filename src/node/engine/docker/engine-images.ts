/**
 * The Docker Engine's side of copies between nodes. A tag in Weft's own repository marks the images that Weft has loaded.
 * An image that the user has named gets no such tag. A prune keeps only one name of an image in use, and might remove
 * the user's.
 */

import type { Clock } from "../../../base/clock.ts";
import { recordOf } from "../../../base/data/decode.ts";
import { SystemError } from "../../../base/errors.ts";
import { isBuildName } from "../../../shared/cluster/build-names.ts";
import type { PinnedImage } from "../../../shared/cluster/objects.ts";
import {
  type DockerImage,
  decodeEvent,
  decodeImage,
  decodeLoadProgress,
} from "../../../shared/docker/engine-objects.ts";
import { isExportName } from "../../../shared/docker/export-names.ts";
import {
  hasRegistryDigest,
  identityOf,
  isPinned,
} from "../../../shared/protocol/image-identity.ts";
import type { EnsureImageInit } from "../engine.ts";
import { type BlobStore, blobOf, type ImageParts } from "../image-parts.ts";
import type { ImageList, ImageStore } from "../image-store.ts";
import { CompletedArchive } from "./completed-archive.ts";
import type { EngineClient } from "./engine-client.ts";
import { HeldLayers } from "./held-layers.ts";
import { ImageExports } from "./image-exports.ts";
import { ImagePulls } from "./image-pulls.ts";
import { inspectImage } from "./inspect-image.ts";
import { jsonLines } from "./json-lines.ts";
import { TrackedImages } from "./tracked-images.ts";
import { withoutTags } from "./untagged-archive.ts";

/**
 * The repository of Weft's marks. No registry can have this name (RFC 6761). The tag is the image's ID in the cluster,
 * which may not be this Engine's.
 */
const REPOSITORY = "weft.invalid/kept";
const DIGEST_PREFIX = "sha256:";
const LOADED = "Loaded image ID: ";
const EVENTS = JSON.stringify({
  type: ["image"],
  event: ["tag", "untag", "delete", "load", "import", "pull", "prune"],
});

type ImageNames = Pick<DockerImage, "Id" | "RepoTags" | "RepoDigests">;

export class EngineImages implements ImageStore {
  readonly #client: EngineClient;
  readonly #exports: ImageExports;
  readonly #pulls: ImagePulls;
  readonly #layers: HeldLayers;
  readonly #tracked: TrackedImages;
  /** This Engine's IDs by those of the cluster. They differ if the image comes from the other kind of store. */
  readonly #localIDs = new Map<string, string>();

  constructor(client: EngineClient, clock: Clock) {
    this.#client = client;
    this.#exports = new ImageExports(client);
    this.#pulls = new ImagePulls(client, clock);
    this.#layers = new HeldLayers(client, this.#exports);
    this.#tracked = new TrackedImages(client, clock);
  }

  async named(name: string): Promise<PinnedImage | undefined> {
    const image = await inspectImage(this.#client, name);
    return image && identityOf(image);
  }

  needsLogin(name: string, signal: AbortSignal): Promise<boolean> {
    return this.#pulls.needsLogin(name, signal);
  }

  pull(name: string, init: EnsureImageInit): Promise<void> {
    return this.#pulls.ensure(name, init);
  }

  async find(imageID: string): Promise<string | undefined> {
    return (await this.#find(imageID))?.Id;
  }

  async sizeOf(imageID: string): Promise<number | undefined> {
    const image = await this.#find(imageID);
    return image && (image.Size ?? 0);
  }

  async export(
    imageID: string,
    blobs: BlobStore,
    signal: AbortSignal,
  ): Promise<ImageParts | undefined> {
    const image = await this.#find(imageID);
    return image && (await this.#exports.run(image, blobs, signal));
  }

  layerKeys(): Promise<readonly string[]> {
    return this.#layers.keys();
  }

  async load(
    image: PinnedImage,
    archive: AsyncIterable<Uint8Array>,
    signal: AbortSignal,
  ): Promise<void> {
    try {
      await this.#load(image, archive, signal);
    } catch (error) {
      // The Engine may have lost a layer without an event.
      this.#layers.changes.lose();
      throw error;
    }
  }

  async #load(
    image: PinnedImage,
    archive: AsyncIterable<Uint8Array>,
    signal: AbortSignal,
  ): Promise<void> {
    // By the digest of the configuration, which is the image's ID in the classic store.
    const startIntervals = new Map<string, number>();
    const completed = new CompletedArchive((diffIDs) => this.#layers.blobsOf(diffIDs, signal));
    const onFile = (name: string, file: Buffer | undefined) => {
      completed.onFile(name, file);
      const interval = file && startIntervalIn(file);
      if (file && interval !== undefined) startIntervals.set(blobOf(file).digest, interval);
    };
    const answer = await this.#client.stream("POST", "/images/load", {
      query: { quiet: true },
      headers: { "content-type": "application/x-tar" },
      upload: withoutTags(archive, { onFile, rest: () => completed.rest() }),
      signal,
    });
    const loadedIDs: string[] = [];
    for await (const json of jsonLines(answer)) {
      const { stream: text, errorDetail } = decodeLoadProgress(json);
      // containerd's store reports a full disk as ordinary output.
      const error = errorDetail.message ?? (text.startsWith("Error") ? text.trim() : undefined);
      if (error !== undefined) throw new SystemError(error);
      if (text.startsWith(LOADED)) loadedIDs.push(text.slice(LOADED.length).trim());
    }
    signal.throwIfAborted();
    for (const localID of loadedIDs) {
      const loaded = await inspectImage(this.#client, localID);
      if (loaded === undefined) continue;
      if (!isPinned(loaded, image, startIntervals.get(loaded.Id))) continue;
      this.recognize(image.id, loaded.Id);
      this.#layers.noteLoad(loaded.Id, loaded.RootFS.Layers, completed.layers);
      if (hasUsersName(loaded)) return;
      const query = { repo: REPOSITORY, tag: tagOf(image.id) };
      await this.#client.call("POST", `/images/${loaded.Id}/tag`, { query });
      return this.#tracked.changes.note(loaded.Id);
    }
    throw new SystemError("the archive has another image");
  }

  recognize(imageID: string, localID: string): void {
    this.#localIDs.set(imageID, localID);
  }

  async release(imageID: string): Promise<void> {
    // Without `noprune` the Engine would also remove the image's parents, which are the user's build cache.
    const init = { query: { noprune: true }, harmless: [404] };
    await this.#client.call("DELETE", `/images/${keptName(imageID)}`, init);
  }

  async builds(): Promise<readonly string[]> {
    const images = await this.#tracked.read([]);
    return images.flatMap(({ RepoTags }) => RepoTags.filter(isBuildName));
  }

  async remove(name: string): Promise<void> {
    const image = await inspectImage(this.#client, name);
    if (image === undefined) return;
    // With a digest, containerd's store also removes the tags of that repository. It lists the digest among the tags.
    if (!isBuildName(name) && image.RepoTags.some((tag) => !tag.includes("@"))) return;
    // The classic builder leaves an unnamed parent for each step, which has the files of that version.
    const init = { query: { noprune: !isBuildName(name) }, harmless: [404] };
    await this.#client.call("DELETE", `/images/${encodeURIComponent(name)}`, init);
  }

  async list(imageIDs: readonly string[]): Promise<ImageList> {
    // An image that is recognized during the call may be missing from its answer.
    const known = [...this.#localIDs];
    const images = await this.#tracked.read([...imageIDs, ...this.#localIDs.values()]);
    await this.#exports.sweep(images.flatMap(({ RepoTags }) => RepoTags));
    const localIDs = new Set(images.map(({ Id }) => Id));
    for (const [id, localID] of known) if (!localIDs.has(localID)) this.#localIDs.delete(id);
    for (const image of images) for (const id of marksOf(image)) this.recognize(id, image.Id);
    return {
      held: new Set(imageIDs.filter((id) => localIDs.has(id) || this.#localIDs.has(id))),
      marked: new Set(images.flatMap(marksOf)),
      shared: new Set(images.filter(hasUsersName).flatMap(marksOf)),
    };
  }

  async watch(onChange: () => void, signal: AbortSignal): Promise<void> {
    const init = { query: { filters: EVENTS }, signal };
    const events = await this.#client.stream("GET", "/events", init);
    const readers = [this.#tracked.changes, this.#layers.changes];
    // The Engine reports nothing that happened before its answer.
    for (const changes of readers) changes.setWatched(true);
    try {
      onChange();
      for await (const json of jsonLines(events)) {
        const { ID } = decodeEvent(json).Actor;
        for (const changes of readers) changes.note(ID);
        onChange();
      }
    } finally {
      for (const changes of readers) changes.setWatched(false);
    }
  }

  async #find(imageID: string): Promise<DockerImage | undefined> {
    const client = this.#client;
    const found = await inspectImage(client, this.#localIDs.get(imageID) ?? imageID);
    return found ?? (await inspectImage(client, keptName(imageID)));
  }
}

/** The start interval of the health check, if the file is an image's configuration with one. */
function startIntervalIn(file: Buffer): number | undefined {
  try {
    const { config } = recordOf(JSON.parse(file.toString()));
    return decodeImage({ Config: config }).Config.Healthcheck.StartInterval;
  } catch {
    // The file is a small layer.
    return undefined;
  }
}

function hasUsersName(image: ImageNames): boolean {
  const tags = image.RepoTags.filter((name) => !isExportName(name));
  return tags.length > marksOf(image).length || hasRegistryDigest(image);
}

function marksOf({ RepoTags }: ImageNames): string[] {
  const marks = RepoTags.filter((name) => name.startsWith(`${REPOSITORY}:`));
  return marks.map((name) => DIGEST_PREFIX + name.slice(REPOSITORY.length + 1));
}

function tagOf(imageID: string): string {
  return imageID.slice(DIGEST_PREFIX.length);
}

function keptName(imageID: string): string {
  return `${REPOSITORY}:${tagOf(imageID)}`;
}
