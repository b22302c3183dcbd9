/** Gets one image from the leader and loads it into the Engine. */
import { once } from "node:events";
import type { ClientRequest, IncomingMessage } from "node:http";
import type { Socket } from "node:net";
import { type Clock, delay } from "../../../base/clock.ts";
import {
  isTemporary,
  messageOf,
  NotFoundError,
  SystemError,
  UnavailableError,
} from "../../../base/errors.ts";
import type { Logger } from "../../../base/logger.ts";
import { request as httpRequest } from "../../../base/net/node-http.ts";
import type { Serial } from "../../../base/serial.ts";
import type { ImageCopy, PinnedImage } from "../../../shared/cluster/objects.ts";
import { bodyOf } from "../../../shared/protocol/error-trailer.ts";
import {
  BUSY_STATUS,
  LAYERS_HEADER,
  SILENT_MS_MAX,
  sizeIn,
} from "../../../shared/protocol/image-transfer.ts";
import type { ImageStore } from "../../engine/image-store.ts";

/** After so many failed transfers the image counts as unavailable. The pauses between them add up to 13 s. */
const ATTEMPTS_MAX = 7;
/** After the Engine has refused so many archives, the node asks for all layers. One refusal may be due to a prune. */
const REFUSALS_MAX = 2;
/** The pause after the first failure. It doubles. */
const RETRY_MS = 200;
const BUSY_RETRY_MS = 1_000;
/** Each report of progress is a write to the managers' store. */
const PROGRESS_MS = 2_000;

/** A node's way to the leader, during one session. */
export interface LeaderLink {
  readonly connect: () => Promise<Socket>;
  /** Aborted when the session ends. */
  readonly signal: AbortSignal;
}

export interface ImageFetchComponents {
  readonly store: ImageStore;
  readonly clock: Clock;
  readonly log: Logger;
  /** Undefined without a session. */
  readonly leader: () => LeaderLink | undefined;
  /** The node's transfers take turns, so that a layer of two new images travels once. */
  readonly turns: Serial;
}

export interface ImageFetchInit {
  readonly signal: AbortSignal;
  readonly onProgress: (copy: ImageCopy) => void;
}

/** The leader knows that no node has the image. */
class UnheldImageError extends NotFoundError {}
/** The transfer and the Engine work, but the Engine has not loaded the archive. */
class RefusedArchiveError extends SystemError {}

interface Attempt extends ImageFetchInit {
  readonly attempt: number;
  readonly asksForAll: boolean;
}

/** Rejects with UnavailableError without a session, and with NotFoundError if no node has the image. */
export async function fetchImage(
  components: ImageFetchComponents,
  image: PinnedImage,
  { signal, onProgress }: ImageFetchInit,
): Promise<void> {
  const { clock, log, turns } = components;
  for (let [attempt, refusals] = [0, 0]; ;) {
    const leader = components.leader();
    if (leader === undefined) throw new UnavailableError("the image waits for a leading manager");
    const init = {
      attempt,
      asksForAll: refusals >= REFUSALS_MAX,
      onProgress,
      signal: AbortSignal.any([signal, leader.signal]),
    };
    let pauseMs = BUSY_RETRY_MS;
    try {
      if ((await turns.run(() => transfer(components, leader, image, init))) === "loaded") return;
    } catch (cause) {
      signal.throwIfAborted();
      if (cause instanceof UnheldImageError) throw cause;
      if (cause instanceof RefusedArchiveError) refusals += 1;
      pauseMs = RETRY_MS * 2 ** attempt++;
      if (attempt === ATTEMPTS_MAX) {
        throw new SystemError(`its copy from another node failed: ${messageOf(cause)}`, { cause });
      }
      log.info("the copy of an image is repeated", { image: image.id, reason: cause });
    }
    await delay(clock, "image-fetch", pauseMs, signal);
  }
}

async function transfer(
  { store, clock }: ImageFetchComponents,
  leader: LeaderLink,
  image: PinnedImage,
  { attempt, asksForAll, signal, onProgress }: Attempt,
): Promise<"loaded" | "busy"> {
  signal.throwIfAborted();
  const layerKeys = asksForAll ? [] : await store.layerKeys();
  const socket = await leader.connect();
  try {
    const request = requestOn(socket, "GET", `/${image.id}?attempt=${attempt}`, signal);
    request.setHeader(LAYERS_HEADER, layerKeys.join()).end();
    const [answer] = (await once(request, "response")) as [IncomingMessage];
    if (answer.statusCode === BUSY_STATUS) return "busy";
    if (answer.statusCode !== 200) {
      const reason = Buffer.concat(await answer.toArray()).toString();
      throw answer.statusCode === 404 ? new UnheldImageError(reason) : new SystemError(reason);
    }
    let isBroken = false;
    async function* archive(): AsyncIterable<Uint8Array> {
      try {
        yield* withProgress(answer, clock, onProgress);
      } catch (error) {
        isBroken = true;
        throw error;
      }
    }
    await store.load(image, archive(), signal).catch((cause: unknown) => {
      if (isBroken || isTemporary(cause) || signal.aborted) throw cause;
      throw new RefusedArchiveError(messageOf(cause), { cause });
    });
    return "loaded";
  } finally {
    socket.destroy();
  }
}

/** Begins a request to the leader. Its streams show its errors. */
export function requestOn(
  socket: Socket,
  method: "GET" | "PUT",
  path: string,
  signal: AbortSignal,
): ClientRequest {
  socket.setTimeout(SILENT_MS_MAX, () => socket.destroy());
  const request = httpRequest({ method, path, signal, createConnection: () => socket });
  return request.on("error", () => {});
}

async function* withProgress(
  answer: IncomingMessage,
  clock: Clock,
  onProgress: ImageFetchInit["onProgress"],
): AsyncIterable<Uint8Array> {
  const sizeBytes = sizeIn(answer.headers);
  let [receivedBytes, reportedAt] = [0, clock.monotonic()];
  onProgress({ receivedBytes, sizeBytes });
  for await (const chunk of bodyOf(answer)) {
    yield chunk;
    receivedBytes += chunk.length;
    if (clock.monotonic() - reportedAt < PROGRESS_MS) continue;
    reportedAt = clock.monotonic();
    onProgress({ receivedBytes, sizeBytes });
  }
  onProgress({ receivedBytes, sizeBytes: receivedBytes });
}
