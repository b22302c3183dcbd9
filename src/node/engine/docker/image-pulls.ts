/**
 * Images on the local Engine. As in Docker Swarm, an image named by a tag is pulled for each task, since the tag may
 * have moved. The local image is used only if the pull fails.
 */

import type { Clock } from "../../../base/clock.ts";
import { messageOf, NotFoundError, SystemError, UnavailableError } from "../../../base/errors.ts";
import {
  DOCKER_HUB,
  formatImageReference,
  type ImageReference,
  isImageID,
  parseImageReference,
  pullTagOf,
  registryOf,
} from "../../../shared/cluster/image-names.ts";
import { PULL_ERRORS } from "../../../shared/cluster/stored-texts.ts";
import {
  type DockerImage,
  decodePullProgress,
  type PullProgress,
} from "../../../shared/docker/engine-objects.ts";
import { isFromRegistry } from "../../../shared/protocol/image-identity.ts";
import type { EnsureImageInit } from "../engine.ts";
import { type EngineClient, EngineConnectionError } from "./engine-client.ts";
import { inspectImage } from "./inspect-image.ts";
import { jsonLines } from "./json-lines.ts";

/**
 * With a local image at hand, a pull is given up when the registry owes data and the Engine reports nothing for this
 * long. The Engine may report only every 512 kB.
 */
const STALL_MS = 300_000;
/** The texts of both image stores for a registry's status 401. */
const UNAUTHORIZED = /\bunauthorized:|401 Unauthorized|no basic auth credentials/;
/** Those, and the texts for the status 403, with which some registries answer an expired login. */
const REFUSED = /unauthori[sz]ed|authenticat|authorization failed|credentials|denied|forbidden/i;
/** A registry may deny that a private image exists. */
const HIDDEN = /not found|unknown/i;

export class ImagePulls {
  readonly #client: EngineClient;
  readonly #clock: Clock;

  constructor(client: EngineClient, clock: Clock) {
    this.#client = client;
    this.#clock = clock;
  }

  async ensure(image: string, init: EnsureImageInit): Promise<void> {
    const local = await inspectImage(this.#client, image);
    const isLocal = local !== undefined;
    const reference = parseImageReference(image);
    const isFixed = isImageID(image) || reference.digest !== undefined;
    if (isLocal && (isFixed || init.acceptLocal === true)) return;
    if (isImageID(image)) throw new NotFoundError(`No such image: ${image}`);
    if (isLocal || init.hasSubstitute === true) {
      const reason = await this.#refresh(reference, init);
      if (reason !== undefined) init.onPullFailed?.(reason, isUnpublished(reference, local));
      else if (!isLocal) init.onAdded?.();
      return;
    }
    try {
      await this.#pull(reference, init);
    } catch (cause) {
      init.signal?.throwIfAborted();
      if (cause instanceof UnavailableError) throw cause;
      throw new NotFoundError(failureText(reference, messageOf(cause)), { cause });
    }
    init.onAdded?.();
  }

  async needsLogin(image: string, signal: AbortSignal): Promise<boolean> {
    try {
      await this.#client.call("GET", `/distribution/${encodeURIComponent(image)}/json`, { signal });
      return false;
    } catch (error) {
      if (isRefusal(error)) return true;
      throw error;
    }
  }

  /** Pulls an image that has a substitute. Resolves with the reason of a failure. Only an Engine that goes away makes this reject. */
  async #refresh(reference: ImageReference, init: EnsureImageInit): Promise<string | undefined> {
    const stalled = new AbortController();
    const signal = AbortSignal.any([stalled.signal, ...(init.signal ? [init.signal] : [])]);
    const giveUp = () => stalled.abort(new SystemError("the download makes no progress"));
    let timer = this.#clock.timer("image-pull", STALL_MS, giveUp);
    const layers = new Map<string, string>();
    const onLine = ({ id, status }: PullProgress) => {
      timer.cancel();
      if (id !== undefined && !status.startsWith("Pulling from ")) layers.set(id, status);
      if (!isRegistrysTurn([...layers.values()])) return;
      timer = this.#clock.timer("image-pull", STALL_MS, giveUp);
    };
    try {
      await this.#pull(reference, { ...init, signal }, onLine);
      return undefined;
    } catch (error) {
      init.signal?.throwIfAborted();
      if (stalled.signal.aborted) return messageOf(stalled.signal.reason);
      if (error instanceof EngineConnectionError) throw error;
      return messageOf(error);
    } finally {
      timer.cancel();
    }
  }

  /** Registries refuse an expired login also for a public image. If the image needs a login, the first error has the cause. */
  async #pull(
    reference: ImageReference,
    init: EnsureImageInit,
    onLine?: (line: PullProgress) => void,
  ): Promise<void> {
    try {
      await this.#pullOnce(reference, init, onLine);
    } catch (error) {
      if (init.registryAuth === undefined || !REFUSED.test(messageOf(error))) throw error;
      const anonymous = { ...init, registryAuth: undefined };
      await this.#pullOnce(reference, anonymous, onLine).catch((second: unknown) => {
        throw isRefusal(second) ? error : second;
      });
    }
  }

  async #pullOnce(
    reference: ImageReference,
    init: EnsureImageInit,
    onLine?: (line: PullProgress) => void,
  ): Promise<void> {
    const answer = await this.#client.stream("POST", "/images/create", {
      query: { fromImage: reference.name, tag: pullTagOf(reference) },
      headers: init.registryAuth === undefined ? {} : { "X-Registry-Auth": init.registryAuth },
      signal: init.signal,
    });
    for await (const json of jsonLines(answer)) {
      const line = decodePullProgress(json);
      // `error` is deprecated.
      const error = line.errorDetail.message ?? line.error;
      if (error !== undefined) throw new SystemError(error);
      onLine?.(line);
      init.onProgress?.(progressText(line));
    }
    init.signal?.throwIfAborted();
  }
}

function isRefusal(error: unknown): boolean {
  return [REFUSED, HIDDEN].some((text) => text.test(messageOf(error)));
}

/**
 * Whether a pull waits for the registry, by the last status of each layer. In every other status a layer may be silent
 * for long: it waits for other pulls, or is extracted. The containerd image store calls a waiting layer "Pulling fs
 * layer" and not "Waiting".
 */
function isRegistrysTurn(layers: readonly string[]): boolean {
  return layers.length === 0 || layers.includes("Downloading");
}

/** Whether the image was built or loaded on a host, under a name of the default registry. */
function isUnpublished(reference: ImageReference, local: DockerImage | undefined): boolean {
  if (registryOf(reference) !== DOCKER_HUB) return false;
  return local === undefined || !isFromRegistry(local);
}

/** The task's error. It begins with Docker's text, unless the image may well exist. */
function failureText(reference: ImageReference, reason: string): string {
  const problem = UNAUTHORIZED.test(reason) ? PULL_ERRORS.denied : PULL_ERRORS.missing;
  return `${problem}: ${formatImageReference(reference)} (${reason})`;
}

/** One line of progress as Docker's CLI prints it. */
function progressText({ id: layer, status, progressDetail }: PullProgress): string {
  const { current, total = 0 } = progressDetail;
  const share =
    current !== undefined && total > 0 ? ` ${Math.floor((current / total) * 100)}%` : "";
  return `${layer === undefined ? "" : `${layer}: `}${status}${share}`;
}
