/**
 * Serves the page of `weft ui` and its data, read-only. Every path begins with a random token, which keeps out other
 * users of the host and other web sites. It is no cookie, because browsers send those to every port of a host. At addresses
 * beyond loopback, clients also need a certificate of the API's CA.
 */

import { randomBytes, timingSafeEqual } from "node:crypto";
import type { IncomingMessage, Server, ServerResponse } from "node:http";
import { createServer as createTlsServer } from "node:https";
import type { AddressInfo } from "node:net";
import type { Duplex } from "node:stream";
import { promisify } from "node:util";
import { type WebSocket, WebSocketServer } from "ws";
import type { Clock } from "../../base/clock.ts";
import { ConflictError, messageOf } from "../../base/errors.ts";
import { createServer } from "../../base/net/node-http.ts";
import { TLS_POLICY } from "../../base/net/tls-policy.ts";
import type { TlsFiles } from "../../daemon/api/server/server.ts";
import type { TraceAnswer } from "../../daemon/api/weft/trace/trace.ts";
import type { VolumesAnswer } from "../../daemon/api/weft/volumes/volumes-answer.ts";
import { isWorkersRefusal } from "../../shared/cluster/stored-texts.ts";
import type { ClusterFeed } from "./cluster-feed.ts";
import { readNodeLabels } from "./node-labels.ts";
import { readSetup } from "./service-setup.ts";
import { followLog, type OpenLog } from "./task-log.ts";

export interface UIServerComponents {
  readonly clock: Clock;
  readonly feed: ClusterFeed;
  /** Asks the daemon; rejects with its message. */
  readonly ask: (path: string) => Promise<unknown>;
  /** Undefined with `--no-logs`. */
  readonly openLog: OpenLog | undefined;
  readonly describeTrace: (answer: TraceAnswer) => readonly string[];
  readonly assets: ReadonlyMap<string, Asset>;
}

export interface Asset {
  readonly type: string;
  readonly body: Buffer;
}

/** A page that is more than this many bytes behind is disconnected. The page connects again. */
const BACKLOG_BYTES_MAX = 8 * 1024 * 1024;

const ON_WORKER = "Workers may not read them. Run 'weft ui' on a manager.";

/** The page runs nothing but its own script, and no other site can show or read it. */
const HEADERS = {
  "Content-Security-Policy":
    "default-src 'none'; script-src 'self'; style-src 'self'; connect-src 'self'; img-src 'self' data:; frame-ancestors 'none'; base-uri 'none'; form-action 'none'",
  "Cross-Origin-Opener-Policy": "same-origin",
  "Cross-Origin-Resource-Policy": "same-origin",
  "Referrer-Policy": "no-referrer",
  "X-Content-Type-Options": "nosniff",
  "Cache-Control": "no-store",
};

export class UIServer {
  readonly #components: UIServerComponents;
  readonly #token = randomBytes(16).toString("base64url");
  readonly #server: Server;
  readonly #scheme: "http" | "https";
  /** A browser opens six HTTP connections to an address for all its tabs, and WebSockets do not count. The page sends nothing. */
  readonly #webSockets = new WebSocketServer({ noServer: true, maxPayload: 1 });

  constructor(components: UIServerComponents, tls?: TlsFiles) {
    this.#components = components;
    this.#scheme = tls === undefined ? "http" : "https";
    const answer = (request: IncomingMessage, response: ServerResponse) => {
      void this.#answer(request, response);
    };
    this.#server =
      tls === undefined
        ? createServer(answer)
        : createTlsServer(
            { ...tls, ...TLS_POLICY, requestCert: true, rejectUnauthorized: true },
            answer,
          );
    this.#server.on("upgrade", (request, socket, head) => this.#upgrade(request, socket, head));
  }

  /** Resolves with the page's address. */
  async start(host: string, port: number): Promise<string> {
    await new Promise<void>((resolve, reject) => {
      this.#server.once("error", (error: NodeJS.ErrnoException) => {
        const isTaken = error.code === "EADDRINUSE";
        reject(
          isTaken
            ? new ConflictError(`${host}:${port} is in use: name another with --listen`)
            : error,
        );
      });
      this.#server.listen({ host, port }, resolve);
    });
    const { port: bound } = this.#server.address() as AddressInfo;
    return `${this.#scheme}://${host.includes(":") ? `[${host}]` : host}:${bound}/${this.#token}/`;
  }

  stop(): Promise<void> {
    return new Promise((resolve) => {
      this.#server.close(() => resolve());
      this.#server.closeAllConnections();
      for (const socket of this.#webSockets.clients) socket.terminate();
    });
  }

  async #answer(request: IncomingMessage, response: ServerResponse): Promise<void> {
    const { token, name, query } = partsOf(request);
    if (request.method !== "GET" || !isSame(token, this.#token)) {
      return void response
        .writeHead(404, HEADERS)
        .end("Not found. Use the address that 'weft ui' printed.\n");
    }
    if (name === undefined) {
      // Without the last slash, the browser would look for the page's files beside the token.
      const Location = `/${token}/${query.size === 0 ? "" : `?${query.toString()}`}`;
      return void response.writeHead(307, { ...HEADERS, Location }).end();
    }
    const asset = this.#components.assets.get(name);
    if (asset !== undefined) {
      return void response
        .writeHead(200, { ...HEADERS, "Content-Type": asset.type })
        .end(asset.body);
    }
    if (isFromOtherSite(request)) {
      return void response.writeHead(403, HEADERS).end("Only the page itself may ask for this.\n");
    }
    try {
      const value = await this.#value(name, query);
      const status = value === undefined ? 404 : 200;
      response.writeHead(status, { ...HEADERS, "Content-Type": "application/json" });
      response.end(JSON.stringify(value ?? { message: "Not found" }));
    } catch (error) {
      response.writeHead(502, { ...HEADERS, "Content-Type": "application/json" });
      const message = isWorkersRefusal(messageOf(error)) ? ON_WORKER : messageOf(error);
      response.end(JSON.stringify({ message }));
    }
  }

  async #value(name: string, query: URLSearchParams): Promise<unknown> {
    const { ask, describeTrace } = this.#components;
    if (name === "mesh") {
      return await ask(`/weft/mesh?service=${encodeURIComponent(query.get("service") ?? "")}`);
    }
    if (name === "setup") return await readSetup(ask, query.get("service") ?? "");
    if (name === "labels") return await readNodeLabels(ask, query.get("node") ?? "");
    if (name === "volumes") {
      const { Volumes, Unlisted } = (await ask("/weft/volumes")) as VolumesAnswer;
      return { Volumes: Volumes.filter(({ NodeID }) => NodeID === query.get("node")), Unlisted };
    }
    if (name !== "trace") return undefined;
    const [client = "", to = "", port = "", protocol = "tcp"] = [
      "client",
      "to",
      "port",
      "protocol",
    ].map((key) => query.get(key) ?? undefined);
    const asked = new URLSearchParams({ client, to, port, protocol });
    const answer = (await ask(`/weft/trace?${asked.toString()}`)) as TraceAnswer;
    return { lines: describeTrace(answer) };
  }

  #upgrade(request: IncomingMessage, socket: Duplex, head: Buffer): void {
    socket.on("error", () => socket.destroy());
    const refuse = (status: string) =>
      void socket.end(`HTTP/1.1 ${status}\r\nConnection: close\r\n\r\n`, () => socket.destroy());
    const { token, name, query } = partsOf(request);
    const isStream = name === "stream" || name === "log";
    if (!isStream || !isSame(token, this.#token)) return refuse("404 Not Found");
    if (isFromOtherSite(request)) return refuse("403 Forbidden");
    this.#webSockets.handleUpgrade(request, socket, head, (page) => {
      page.on("error", () => page.terminate());
      if (name === "stream") this.#stream(page);
      else void this.#log(query, page);
    });
  }

  #stream(socket: WebSocket): void {
    const unfollow = this.#components.feed.follow((message) => {
      socket.send(JSON.stringify(message));
      if (socket.bufferedAmount > BACKLOG_BYTES_MAX) socket.terminate();
    });
    socket.once("close", unfollow);
  }

  async #log(query: URLSearchParams, socket: WebSocket): Promise<void> {
    const send = promisify<string>(socket.send.bind(socket));
    const of = query.has("service") ? "service" : "task";
    const closed = new AbortController();
    const { signal } = closed;
    socket.once("close", () => closed.abort());
    try {
      for await (const message of followLog(
        this.#components,
        { of, id: query.get(of) ?? "" },
        signal,
      )) {
        await send(JSON.stringify(message));
      }
      socket.close();
    } catch {
      // Only the wait for the browser can fail, and then the browser has left.
      socket.terminate();
    }
  }
}

/** Splits "/TOKEN/NAME?QUERY". */
function partsOf({ url = "/" }: IncomingMessage) {
  const [path = ""] = url.split("?", 1);
  const [, token = "", name] = path.split("/", 3);
  return { token, name, query: new URLSearchParams(url.slice(path.length)) };
}

/** Browsers name the source of each request, and of a WebSocket only its origin. Another port of the same host is "same-site". */
function isFromOtherSite({ headers }: IncomingMessage): boolean {
  const { origin, host, "sec-fetch-site": site } = headers;
  if (origin !== undefined && URL.parse(origin)?.host !== host) return true;
  return site === "cross-site" || site === "same-site";
}

function isSame(given: string, token: string): boolean {
  const [one, other] = [Buffer.from(given), Buffer.from(token)];
  return one.length === other.length && timingSafeEqual(one, other);
}
