/**
 * The Docker Engine's side of copies between nodes. A tag in Weft's own repository marks the images that Weft has loaded.
 * An image that the user has named gets no such tag. A prune keeps only one name of an image in use, and might remove
 * the user's.
 */

import { createHash } from "node:crypto";
import { Readable } from "node:stream";
import { recordOf } from "../../../base/data/decode.ts";
import { NotFoundError, SystemError } from "../../../base/errors.ts";
import { isBuildName } from "../../../shared/cluster/build-names.ts";
import type { PinnedImage } from "../../../shared/cluster/objects.ts";
import {
  type DockerImage,
  decodeImage,
  decodeImageRows,
  decodeLoadProgress,
} from "../../../shared/docker/engine-objects.ts";
import { imageByName } from "../../../shared/docker/id-prefixes.ts";
import {
  hasRegistryDigest,
  identityOf,
  isPinned,
} from "../../../shared/protocol/image-identity.ts";
import type { ImageArchive } from "../../../shared/protocol/image-transfer.ts";
import type { ImageList, ImageStore } from "../image-store.ts";
import type { EngineClient } from "./engine-client.ts";
import { jsonLines } from "./json-lines.ts";
import { withoutTags } from "./untagged-archive.ts";

/** No registry can have this name (RFC 6761). The tag is the image's ID in the cluster, which may not be this Engine's. */
const REPOSITORY = "weft.invalid/kept";
const DIGEST_PREFIX = "sha256:";
const LOADED = "Loaded image ID: ";
const EVENTS = JSON.stringify({
  type: ["image"],
  event: ["tag", "untag", "delete", "load", "pull", "prune"],
});

type ImageNames = Pick<DockerImage, "Id" | "RepoTags" | "RepoDigests">;

export class EngineImages implements ImageStore {
  readonly #client: EngineClient;
  /** This Engine's IDs by those of the cluster. They differ if the image comes from the other kind of store. */
  readonly #localIDs = new Map<string, string>();

  constructor(client: EngineClient) {
    this.#client = client;
  }

  async named(name: string): Promise<PinnedImage | undefined> {
    const image = await inspectImage(this.#client, name);
    return image && identityOf(image);
  }

  async find(imageID: string): Promise<string | undefined> {
    return (await this.#find(imageID))?.Id;
  }

  async save(imageID: string, signal: AbortSignal): Promise<ImageArchive | undefined> {
    const image = await this.#find(imageID);
    if (image === undefined) return undefined;
    const client = this.#client;
    // The Engine answers only when it has prepared the archive, and the caller does not wait for that.
    async function* chunks(id: string) {
      // The Engine appends a late error to the archive, and the filter rejects that.
      yield* withoutTags(await client.stream("GET", `/images/${id}/get`, { signal }));
      signal.throwIfAborted();
    }
    const stream = Readable.from(chunks(image.Id), { objectMode: false });
    return { stream, sizeBytes: image.Size ?? 0 };
  }

  async load(
    image: PinnedImage,
    archive: AsyncIterable<Uint8Array>,
    signal: AbortSignal,
  ): Promise<void> {
    // By the digest of the configuration, which is the image's ID in the classic store.
    const startIntervals = new Map<string, number>();
    const onSmallFile = (file: Buffer) => {
      const interval = startIntervalIn(file);
      if (interval === undefined) return;
      startIntervals.set(DIGEST_PREFIX + createHash("sha256").update(file).digest("hex"), interval);
    };
    const answer = await this.#client.stream("POST", "/images/load", {
      query: { quiet: true },
      headers: { "content-type": "application/x-tar" },
      upload: withoutTags(archive, onSmallFile),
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
      if (hasUsersName(loaded)) return;
      const query = { repo: REPOSITORY, tag: tagOf(image.id) };
      return void (await this.#client.call("POST", `/images/${loaded.Id}/tag`, { query }));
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
    const query = { filters: JSON.stringify({ reference: ["weft.invalid/*/*"] }) };
    const rows = decodeImageRows(await this.#client.call("GET", "/images/json", { query }));
    return rows.flatMap(({ RepoTags }) => RepoTags.filter(isBuildName));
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

  async list(): Promise<ImageList> {
    // An image that is recognized during the call may be missing from its answer.
    const known = [...this.#localIDs];
    // Without `all`, the classic store omits an image without a tag if another image was built on it.
    const answer = await this.#client.call("GET", "/images/json", { query: { all: true } });
    const rows = decodeImageRows(answer);
    const localIDs = new Set(rows.map(({ Id }) => Id));
    for (const [id, localID] of known) if (!localIDs.has(localID)) this.#localIDs.delete(id);
    for (const row of rows) for (const id of marksOf(row)) this.recognize(id, row.Id);
    return {
      all: new Set([...localIDs, ...this.#localIDs.keys()]),
      marked: new Set(rows.flatMap(marksOf)),
      shared: new Set(rows.filter(hasUsersName).flatMap(marksOf)),
    };
  }

  async watch(onChange: () => void, signal: AbortSignal): Promise<void> {
    const init = { query: { filters: EVENTS }, signal };
    const events = await this.#client.stream("GET", "/events", init);
    // The Engine reports nothing that happened before its answer.
    onChange();
    for await (const _chunk of events) onChange();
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
  return image.RepoTags.length > marksOf(image).length || hasRegistryDigest(image);
}

function marksOf({ RepoTags }: ImageNames): string[] {
  const marks = RepoTags.filter((name) => name.startsWith(`${REPOSITORY}:`));
  return marks.map((name) => DIGEST_PREFIX + name.slice(REPOSITORY.length + 1));
}

/** The name may also be an image's ID. Undefined if it lacks the image. */
export async function inspectImage(
  client: EngineClient,
  name: string,
): Promise<DockerImage | undefined> {
  try {
    const path = `/images/${encodeURIComponent(imageByName(name))}/json`;
    return decodeImage(await client.call("GET", path, { isUnversioned: true }));
  } catch (error) {
    if (error instanceof NotFoundError) return undefined;
    throw error;
  }
}

function tagOf(imageID: string): string {
  return imageID.slice(DIGEST_PREFIX.length);
}

function keptName(imageID: string): string {
  return `${REPOSITORY}:${tagOf(imageID)}`;
}
