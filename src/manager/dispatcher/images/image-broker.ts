/** Answers a node's request for an image: from the leader's own node, or with the stream of a node that has it. */
import type { IncomingMessage, Server, ServerResponse } from "node:http";
import type { Socket } from "node:net";
import { pipeline } from "node:stream/promises";
import { type Clock, within } from "../../../base/clock.ts";
import {
  ForbiddenError,
  messageOf,
  NotFoundError,
  UnavailableError,
} from "../../../base/errors.ts";
import { newID } from "../../../base/ids.ts";
import type { Logger } from "../../../base/logger.ts";
import { statusOf } from "../../../base/net/http-status.ts";
import { createServer } from "../../../base/net/node-http.ts";
import { bodyOf, withErrorTrailer } from "../../../shared/protocol/error-trailer.ts";
import {
  BUSY_STATUS,
  type ImageArchive,
  type ImageRequest,
  type ImageSource,
  LAYERS_HEADER,
  SILENT_MS_MAX,
  SIZE_HEADER,
  sizeIn,
} from "../../../shared/protocol/image-transfer.ts";
import type { Store } from "../../store/store.ts";
import { hasTaskWith } from "./copy-plan.ts";
import { ImageProviders, type ImageSession } from "./image-providers.ts";

/** Transfers at a time, in all and to one node. Further ones wait. An Engine copies each archive to its disk first. */
const TRANSFERS_MAX = 8;
const TRANSFERS_PER_NODE_MAX = 2;
/** Connections of one node, which may be the source of all transfers. Further ones are refused. */
const CONNECTIONS_PER_NODE_MAX = 32;
/** A node that has not begun to send after this time is passed over. */
const ANSWER_MS_MAX = 10_000;

export interface ImageBrokerComponents {
  readonly store: Pick<Store, "view" | "update">;
  readonly clock: Clock;
  readonly log: Logger;
  readonly sessions: ReadonlyMap<string, ImageSession>;
  /** The leader's own node, and its images. */
  readonly nodeID: string | undefined;
  readonly source: ImageSource;
}

interface Transfer {
  readonly request: ImageRequest;
  readonly receiverID: string;
  /** The number of the receiver's failed attempts. */
  readonly attempt: number;
  /** Aborted when the receiver's connection has closed. */
  readonly signal: AbortSignal;
  /** Set while another node is asked for the image. */
  asked?:
    | { readonly nodeID: string; readonly resolve: (archive: ImageArchive) => void }
    | undefined;
}

export class ImageBroker {
  readonly providers: ImageProviders;
  readonly #components: ImageBrokerComponents;
  /** It does not listen: its connections arrive on the manager's port. */
  readonly #server: Server;
  /** The node of each connection. */
  readonly #callers = new Map<Socket, string>();
  readonly #transfers = new Map<string, Transfer>();

  constructor(components: ImageBrokerComponents) {
    this.#components = components;
    this.providers = new ImageProviders({
      ...components,
      isBeingCopied: (id) =>
        [...this.#transfers.values()].some(({ request }) => request.imageID === id),
    });
    this.#server = createServer({ requestTimeout: 0 }, (request, response) => {
      const nodeID = this.#callers.get(request.socket) ?? "";
      if (request.method === "PUT") this.#receive(nodeID, request, response);
      else void this.#serve(nodeID, request, response);
    }).setTimeout(SILENT_MS_MAX);
  }

  /** Takes a connection of a node. False refuses it. */
  accept(socket: Socket, nodeID: string): boolean {
    const own = [...this.#callers.values()].filter((caller) => caller === nodeID);
    if (!this.#components.sessions.has(nodeID) || own.length >= CONNECTIONS_PER_NODE_MAX) {
      return false;
    }
    this.#callers.set(socket, nodeID);
    socket.once("close", () => this.#callers.delete(socket));
    return this.#server.emit("connection", socket);
  }

  /** Cuts the node's transfers. A host that has lost its power would not close them. */
  sessionClosed(nodeID: string): void {
    for (const [socket, caller] of this.#callers) if (caller === nodeID) socket.destroy();
    this.providers.markDirty();
  }

  stop(): void {
    this.providers.stop();
    for (const socket of this.#callers.keys()) socket.destroy();
  }

  async #serve(
    receiverID: string,
    { url = "", headersDistinct }: IncomingMessage,
    response: ServerResponse,
  ): Promise<void> {
    const [imageID = "", query] = url.slice(1).split("?", 2);
    const attempt = Number(new URLSearchParams(query).get("attempt"));
    const [transferID, closed] = [newID(), new AbortController()];
    response.once("close", () => closed.abort());
    try {
      this.#authorize(receiverID, imageID);
      if (this.#isBusy(receiverID)) return void response.writeHead(BUSY_STATUS).end();
      const layerKeys = headersDistinct[LAYERS_HEADER]?.[0]?.split(",") ?? [];
      const request = { imageID, isFirst: attempt === 0, layerKeys };
      const transfer = { request, receiverID, attempt, signal: closed.signal };
      this.#transfers.set(transferID, transfer);
      const { chunks, sizeBytes } = await this.#open(transferID, transfer);
      response.writeHead(200, { [SIZE_HEADER]: sizeBytes }).flushHeaders();
      await pipeline(withErrorTrailer(chunks, response), response);
    } catch (error) {
      this.#components.log.debug("an image was not passed on", { nodeID: receiverID, error });
      if (response.headersSent) response.destroy();
      else response.writeHead(statusOf(error)).end(messageOf(error));
    } finally {
      this.#transfers.delete(transferID);
    }
  }

  #authorize(nodeID: string, imageID: string): void {
    if (hasTaskWith(this.#components.store.view(), nodeID, imageID)) return;
    if (this.providers.isAskedToArchive(nodeID, imageID)) return;
    throw new ForbiddenError("this node has no task with that image");
  }

  #isBusy(nodeID: string): boolean {
    const own = [...this.#transfers.values()].filter(({ receiverID }) => receiverID === nodeID);
    return this.#transfers.size >= TRANSFERS_MAX || own.length >= TRANSFERS_PER_NODE_MAX;
  }

  /**
   * The first attempt takes a node with an archive, so that no Engine exports the image again. Further ones take all providers
   * in turn. The leader comes first, which saves a hop.
   */
  async #open(transferID: string, transfer: Transfer): Promise<ImageArchive> {
    const { nodeID: leaderID, source } = this.#components;
    const { request, receiverID, attempt } = transfer;
    const { imageID } = request;
    const isSender = ({ nodeID }: ImageSession) => nodeID !== receiverID;
    const isOther = ({ nodeID }: ImageSession) => nodeID !== leaderID;
    const archivers = attempt === 0 ? this.providers.archivers(imageID).filter(isSender) : [];
    const archiver = archivers.every(isOther) ? archivers.at(-1) : undefined;
    if (archiver !== undefined) return await this.#ask(archiver, transferID, transfer);
    const others = this.providers.of(imageID).filter(isSender).filter(isOther);
    const turn = Math.max(attempt - 1, 0) % (others.length + 1);
    let reason = "";
    if (turn === 0 && receiverID !== leaderID) {
      const own = await source.read(request).catch((error: unknown) => {
        reason = `: ${messageOf(error)}`;
      });
      if (own !== undefined) return own;
    }
    // If the leader lacks the image, its turn goes to the last node.
    const provider = others.at(turn - 1);
    if (provider !== undefined) return await this.#ask(provider, transferID, transfer);
    if (this.providers.of(imageID).some(isSender))
      throw new UnavailableError(`the leading manager cannot read the image${reason}`);
    if (this.providers.isIncomplete)
      throw new UnavailableError("a node has not reported its images");
    throw new NotFoundError("no registry and no reachable node has it");
  }

  async #ask(
    provider: ImageSession,
    transferID: string,
    transfer: Transfer,
  ): Promise<ImageArchive> {
    const { promise, resolve } = Promise.withResolvers<ImageArchive>();
    transfer.asked = { nodeID: provider.nodeID, resolve };
    provider.askImage(transferID, transfer.request);
    if (await within(this.#components.clock, ANSWER_MS_MAX, promise)) return await promise;
    throw new UnavailableError("the node with the image does not answer");
  }

  #receive(nodeID: string, request: IncomingMessage, response: ServerResponse): void {
    const transfer = this.#transfers.get(request.url?.slice(1) ?? "");
    if (transfer?.asked?.nodeID !== nodeID || transfer.signal.aborted) {
      return void request.socket.destroy();
    }
    transfer.signal.addEventListener("abort", () => request.complete || request.socket.destroy());
    request.once("end", () => response.end());
    transfer.asked.resolve({ chunks: bodyOf(request), sizeBytes: sizeIn(request.headers) });
    transfer.asked = undefined;
  }
}
