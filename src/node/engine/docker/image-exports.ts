/**
 * Gets an image's files out of the Engine. `docker save` reads every layer, but a push asks for each layer first and skips
 * the known ones. So the Engine pushes to a port of the daemon.
 */
import { dirname, join } from "node:path";
import { buffer } from "node:stream/consumers";
import { SystemError } from "../../../base/errors.ts";
import {
  type DockerImage,
  decodeInfo,
  decodePullProgress,
} from "../../../shared/docker/engine-objects.ts";
import { isExportName } from "../../../shared/docker/export-names.ts";
import {
  type BlobStore,
  ConfigSchema,
  type ImageParts,
  ManifestSchema,
  parsedJson,
} from "../image-parts.ts";
import { DescribedBlobs } from "./described-blobs.ts";
import type { EngineClient } from "./engine-client.ts";
import { inspectImage } from "./inspect-image.ts";
import { jsonLines } from "./json-lines.ts";
import {
  demandsTlsOnLoopback,
  distrust,
  newPushCertificate,
  REGISTRY_CERTIFICATES,
  trust,
} from "./push-certificate.ts";
import { PushTarget } from "./push-target.ts";

const EMPTY_TAR = new Uint8Array(1024);

export class ImageExports {
  readonly #client: EngineClient;
  readonly #certificates: string;
  /** The names of the running pushes. */
  readonly #names = new Set<string>();

  constructor(client: EngineClient, certificates = REGISTRY_CERTIFICATES) {
    this.#client = client;
    this.#certificates = certificates;
  }

  /** Adds the blobs that the store lacks. */
  run(image: DockerImage, blobs: BlobStore, signal: AbortSignal): Promise<ImageParts> {
    return this.#export(image, blobs, { pushes: 1, signal });
  }

  /** Describes an image without reading a layer. It is only for containerd's store, whose API does not show an image's blobs. */
  describe(image: DockerImage, signal: AbortSignal): Promise<ImageParts> {
    return this.#export(image, new DescribedBlobs(), { pushes: 2, signal });
  }

  async #export(
    image: DockerImage,
    blobs: BlobStore,
    { pushes, signal }: { readonly pushes: number; readonly signal: AbortSignal },
  ): Promise<ImageParts> {
    // The setting can change while the Engine runs.
    const info = decodeInfo(await this.#client.call("GET", "/info"));
    const certificate = demandsTlsOnLoopback(info) ? await newPushCertificate() : undefined;
    using target = await PushTarget.open(blobs, certificate);
    const query = { repo: target.repository, tag: "latest" };
    const name = `${query.repo}:${query.tag}`;
    const ended = AbortSignal.any([signal, target.failed]);
    this.#names.add(name);
    try {
      await this.#client.call("POST", `/images/${image.Id}/tag`, { query });
      if (certificate !== undefined) await trust(this.#folderOf(name), certificate);
      for (let left = pushes; left > 0; left--) {
        await this.#push(target, ended).finally(() => ended.throwIfAborted());
      }
    } finally {
      // If this fails, `sweep` repeats it.
      await this.#cleanUp(name).catch(() => {});
      this.#names.delete(name);
    }
    return await partsOf(image, target, blobs);
  }

  /** Removes those of the tags that an export has left behind, as after a crash of the daemon. */
  async sweep(tags: readonly string[]): Promise<void> {
    for (const name of tags.filter(isExportName)) {
      if (!this.#names.has(name)) await this.#cleanUp(name);
    }
  }

  async #push({ repository, auth }: PushTarget, signal: AbortSignal): Promise<void> {
    const init = { query: { tag: "latest" }, headers: { "X-Registry-Auth": auth }, signal };
    const answer = await this.#client.stream("POST", `/images/${repository}/push`, init);
    for await (const each of jsonLines(answer)) {
      const line = decodePullProgress(each);
      const error = line.errorDetail.message ?? line.error;
      if (error !== undefined) throw new SystemError(error);
    }
  }

  /** Removes what a push has needed. The tag goes last, because `sweep` finds the certificate by it. */
  async #cleanUp(name: string): Promise<void> {
    await distrust(this.#folderOf(name));
    await this.#untag(name);
  }

  #folderOf(name: string): string {
    return join(this.#certificates, dirname(name));
  }

  /** Removes a name. The Engine removes an image together with its last name. So that name first moves to an empty image. */
  async #untag(name: string): Promise<void> {
    const image = await inspectImage(this.#client, name);
    if (image === undefined) return;
    const names = [...image.RepoTags, ...image.RepoDigests];
    if (names.every(isExportName)) {
      const init = { query: { fromSrc: "-", repo: name }, upload: emptyTar() };
      await buffer(await this.#client.stream("POST", "/images/create", init));
    }
    const init = { query: { noprune: true }, harmless: [404] };
    await this.#client.call("DELETE", `/images/${name}`, init);
  }
}

async function* emptyTar(): AsyncIterable<Uint8Array> {
  yield EMPTY_TAR;
}

/** The parts of the pushed image. containerd's store also pushes an index, attestations, and the manifests of other platforms. */
async function partsOf(
  { Architecture, RootFS }: DockerImage,
  target: PushTarget,
  blobs: BlobStore,
): Promise<ImageParts> {
  for (const manifest of target.manifests) {
    const content = parsedJson(ManifestSchema, await buffer(blobs.read(manifest.digest)));
    if (content === undefined) continue;
    const { config, layers } = content;
    const settings = parsedJson(ConfigSchema, await buffer(blobs.read(config.digest)));
    if (settings?.architecture !== Architecture) continue;
    const diffIDs = settings.rootfs.diff_ids;
    if (diffIDs.join() === RootFS.Layers.join()) return { manifest, config, layers, diffIDs };
  }
  throw new SystemError("the Engine has not pushed the image's manifest");
}
