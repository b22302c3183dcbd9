/** The Docker Engine's side of copies between nodes. A tag in Weft's own repository keeps an image. */
import { Readable } from "node:stream";
import { NotFoundError, SystemError } from "../../../base/errors.ts";
import type { PinnedImage } from "../../../shared/cluster/objects.ts";
import {
  type DockerImage,
  decodeImage,
  decodeImageRows,
  decodeLoadProgress,
} from "../../../shared/docker/engine-objects.ts";
import { identityOf } from "../../../shared/protocol/image-identity.ts";
import type { ImageArchive } from "../../../shared/protocol/image-transfer.ts";
import type { ImageStore } from "../image-store.ts";
import type { EngineClient } from "./engine-client.ts";
import { jsonLines } from "./json-lines.ts";
import { withoutTags } from "./untagged-archive.ts";

/** No registry can have this name (RFC 6761). The tag is the image's ID in the cluster, which may not be this Engine's. */
const REPOSITORY = "weft.invalid/kept";
const DIGEST_PREFIX = "sha256:";
const LOADED = "Loaded image ID: ";

export class EngineImages implements ImageStore {
  readonly #client: EngineClient;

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
      yield* await client.stream("GET", `/images/${id}/get`, { signal });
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
    const answer = await this.#client.stream("POST", "/images/load", {
      query: { quiet: true },
      headers: { "content-type": "application/x-tar" },
      upload: withoutTags(archive),
      signal,
    });
    let loaded: PinnedImage | undefined;
    for await (const json of jsonLines(answer)) {
      const { stream: text, errorDetail } = decodeLoadProgress(json);
      // containerd's store reports a full disk as ordinary output.
      const error = errorDetail.message ?? (text.startsWith("Error") ? text.trim() : undefined);
      if (error !== undefined) throw new SystemError(error);
      if (text.startsWith(LOADED)) loaded = await this.named(text.slice(LOADED.length).trim());
    }
    signal.throwIfAborted();
    if (loaded === undefined || (loaded.id !== image.id && loaded.content !== image.content)) {
      throw new SystemError("the archive has another image");
    }
    await this.keep(image.id, loaded.id);
  }

  async keep(imageID: string, localID: string): Promise<void> {
    const query = { repo: REPOSITORY, tag: tagOf(imageID) };
    await this.#client.call("POST", `/images/${localID}/tag`, { query });
  }

  async release(imageID: string): Promise<void> {
    // Without `noprune` the Engine would also remove the image's parents, which are the user's build cache.
    const init = { query: { noprune: true }, harmless: [404] };
    await this.#client.call("DELETE", `/images/${keptName(imageID)}`, init);
  }

  async list(): ReturnType<ImageStore["list"]> {
    const rows = decodeImageRows(await this.#client.call("GET", "/images/json"));
    const names = rows.flatMap(({ RepoTags }) => RepoTags);
    const kept = names.filter((name) => name.startsWith(`${REPOSITORY}:`));
    return {
      all: new Set(rows.map(({ Id }) => Id)),
      kept: new Set(kept.map((name) => DIGEST_PREFIX + name.slice(REPOSITORY.length + 1))),
    };
  }

  async #find(imageID: string): Promise<DockerImage | undefined> {
    const client = this.#client;
    return (await inspectImage(client, imageID)) ?? (await inspectImage(client, keptName(imageID)));
  }
}

/** The Engine gets the name as the user wrote it, since it may also be an image's ID. Undefined if it lacks the image. */
export async function inspectImage(
  client: EngineClient,
  name: string,
): Promise<DockerImage | undefined> {
  try {
    return decodeImage(await client.call("GET", `/images/${encodeURIComponent(name)}/json`));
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
