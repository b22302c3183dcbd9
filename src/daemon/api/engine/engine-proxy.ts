/**
 * The client of the local Docker Engine. It forwards requests and answers as streams, and upgraded connections
 * (attach, exec, BuildKit's sessions) as joined sockets.
 */
import type {
  ClientRequest,
  IncomingHttpHeaders,
  IncomingMessage,
  ServerResponse,
} from "node:http";

import { Socket } from "node:net";
import { type Duplex, type Readable, Transform } from "node:stream";
import { messageOf, UnavailableError } from "../../../base/errors.ts";
import type { Logger } from "../../../base/logger.ts";
import { engineSocketOf, type IsEngineStopped } from "../../../base/net/engine-socket.ts";
import { statusOf } from "../../../base/net/http-status.ts";
import { Agent, request as httpRequest, STATUS_CODES } from "../../../base/net/node-http.ts";
import { expectsContinue, MAX_HEADER_BYTES, sendError } from "../request/http.ts";
import { type ApiAddress, parseHost } from "../server/address.ts";
import { parseJson } from "../wire/parse-json.ts";
import { UpgradedSocket } from "./upgraded-socket.ts";

/** The largest answer that Weft reads itself. A larger one is an error. */
const MAX_ENGINE_ANSWER_BYTES = 64 * 1024 * 1024;

/** Headers that apply to one connection only (RFC 9110 §7.6.1). */
const HOP_BY_HOP = new Set(["connection", "keep-alive", "proxy-connection"]);

export interface EngineAnswer {
  readonly status: number;
  readonly headers: IncomingHttpHeaders;
  readonly body: Buffer;
}

/** Parses the answer's JSON. */
export function jsonOf({ body }: Pick<EngineAnswer, "body">): unknown {
  return parseJson(body.toString("utf8"));
}

export interface ForwardOptions {
  /** The request's body, if Weft has read it already. Otherwise the request's stream is forwarded. */
  readonly body?: Buffer;
  /** Changes the answer's headers, a list of alternating names and values. */
  readonly editHeaders?: (rawHeaders: readonly string[]) => readonly string[];
}

/**
 * Opens a connection for each request, because the Engine may close an idle one at any time. Weft closes the
 * connections and sends no `Connection: close`: otherwise an Engine that answers early closes the connection before
 * the request has ended, and its answer is lost.
 */
class OneRequestAgent extends Agent {
  override keepSocketAlive(): boolean {
    return false;
  }
}

export class EngineProxy {
  readonly #dockerHost: string;
  readonly #address: ApiAddress;
  readonly #log: Logger;
  readonly #spliced = new Set<Duplex>();
  readonly #agent = new OneRequestAgent({ keepAlive: true });
  readonly #isStopped: IsEngineStopped | undefined;

  constructor(dockerHost: string, log: Logger, isStopped?: IsEngineStopped) {
    this.#isStopped = isStopped;
    this.#dockerHost = dockerHost;
    this.#address = parseHost(dockerHost);
    this.#log = log;
  }

  /**
   * Forwards a request and its answer as streams. Resolves when the answer is complete or the client has
   * disconnected.
   */
  forward(
    request: IncomingMessage,
    response: ServerResponse,
    path: string,
    options: ForwardOptions = {},
  ): Promise<void> {
    const open = (method: string, headers: readonly string[]) =>
      this.#request(method, path, headers);
    return forwardTo({ open, away: (error) => this.#away(error) }, request, response, options);
  }

  /** Joins an upgraded connection with a new connection to the Engine. */
  splice(request: IncomingMessage, client: Duplex, head: Buffer, url = request.url ?? "/"): void {
    const engine = this.connect(new UpgradedSocket());
    this.#track(client, engine);
    engine.once("connect", () => pipeUpgraded(request, client, head, engine, url));
    engine.on("error", (error) => {
      if (engine.bytesRead === 0 && engine.bytesWritten === 0)
        client.end(errorHead(this.#away(error)));
      else client.destroy();
    });
    client.on("error", (error) => {
      this.#log.debug("the client of an upgraded connection has disconnected", { error });
      engine.destroy();
    });
    client.once("close", () => engine.destroy());
  }

  /** Sends a request of Weft's own and reads the whole answer. */
  get(path: string, signal?: AbortSignal): Promise<EngineAnswer> {
    return this.ask("GET", path, signal);
  }

  /** Like `get`, with any method and an optional JSON body. */
  ask(method: string, path: string, signal?: AbortSignal, body?: unknown): Promise<EngineAnswer> {
    const text = body === undefined ? "" : JSON.stringify(body);
    const headers = ["Host", "docker", "Content-Length", String(Buffer.byteLength(text))];
    if (body !== undefined) headers.push("Content-Type", "application/json");
    return new Promise((resolve, reject) => {
      const upstream = this.#request(method, path, headers, signal);
      upstream.on("error", (error) => reject(this.#away(error)));
      upstream.on("response", (answer) => {
        readAll(answer).then(
          (body) => resolve({ status: answer.statusCode ?? 502, headers: answer.headers, body }),
          (error: unknown) => reject(this.#away(error)),
        );
      });
      upstream.end(text);
    });
  }

  /** Like `ask`, but fails instead of starting a stopped Engine. For requests that precede every command. */
  async askIfRunning(method: string, path: string, signal?: AbortSignal): Promise<EngineAnswer> {
    if ((await this.#isStopped?.()) === true) throw this.#away(new Error("it is stopped"));
    return await this.ask(method, path, signal);
  }

  /** Opens a stream such as `/events`. The caller reads or destroys it. */
  open(
    path: string,
    signal: AbortSignal,
    headers: readonly string[] = [],
  ): Promise<IncomingMessage> {
    return new Promise((resolve, reject) => {
      const upstream = this.#request("GET", path, ["Host", "docker", ...headers], signal);
      upstream.on("error", (error) => reject(this.#away(error)));
      upstream.on("response", resolve);
      upstream.end();
    });
  }

  /** Closes all joined connections. */
  close(): void {
    for (const stream of this.#spliced) stream.destroy();
    this.#agent.destroy();
  }

  #request(
    method: string,
    path: string,
    headers: readonly string[],
    signal?: AbortSignal,
  ): ClientRequest {
    const address = this.#address;
    const to =
      address.kind === "unix"
        ? { socketPath: engineSocketOf(address.path) }
        : { host: address.host, port: address.port };
    return httpRequest({
      ...to,
      method,
      path,
      headers,
      agent: this.#agent,
      maxHeaderSize: MAX_HEADER_BYTES,
      ...(signal === undefined ? {} : { signal }),
    });
  }

  /** Opens a connection for another protocol than HTTP/1. The caller closes it. */
  connect(socket: Socket = new Socket()): Socket {
    const address = this.#address;
    return address.kind === "unix"
      ? socket.connect({ path: engineSocketOf(address.path) })
      : socket.connect({ host: address.host, port: address.port });
  }

  #track(client: Duplex, engine: Duplex): void {
    this.#spliced.add(client).add(engine);
    client.once("close", () => this.#spliced.delete(client));
    engine.once("close", () => this.#spliced.delete(engine));
  }

  #away(error: unknown): UnavailableError {
    return new UnavailableError(
      `Cannot connect to the local Docker Engine at ${this.#dockerHost} (${messageOf(error)}). Is the docker daemon running?`,
      { cause: error },
    );
  }
}

/** The server that gets a forwarded request. */
interface Upstream {
  readonly open: (method: string, headers: readonly string[]) => ClientRequest;
  /** The client's error for a failed connection. */
  readonly away: (error: unknown) => Error;
}

/** Resolves when the answer is complete or the client has disconnected. */
export function forwardTo(
  { open, away }: Upstream,
  request: IncomingMessage,
  response: ServerResponse,
  options: ForwardOptions = {},
): Promise<void> {
  // The client may have disconnected already. Nothing would end the Engine's request then.
  if (response.destroyed) return Promise.resolve();
  return new Promise((resolve) => {
    const upstream = open(request.method ?? "GET", headersFor(request));
    response.once("close", () => {
      upstream.destroy();
      resolve();
    });
    upstream.on("error", (error) => {
      // After an answer, a broken connection of the request's body does not matter.
      if (!response.headersSent) sendError(response, away(error));
    });
    upstream.on("response", (answer) => passAnswer(answer, response, options));
    if (options.body !== undefined) upstream.end(options.body);
    else if (expectsContinue(request)) awaitContinue(request, response, upstream);
    else request.pipe(upstream);
  });
}

/** Sends a request to upgrade, and then passes the bytes of both directions on. */
export function pipeUpgraded(
  request: IncomingMessage,
  client: Duplex,
  head: Buffer,
  upstream: Duplex,
  url: string,
): void {
  upstream.write(upgradeHead(request, url));
  const body = bodyAsSent(request);
  body.pipe(upstream, { end: false });
  body.once("end", () => {
    if (head.length > 0) upstream.write(head);
    client.pipe(upstream);
  });
  upstream.pipe(client);
}

/** The client's headers, without those that apply to its connection only. */
function headersFor(request: IncomingMessage): string[] {
  const headers = withoutHopByHop(request.rawHeaders);
  const bodyless =
    request.headers["content-length"] === undefined &&
    request.headers["transfer-encoding"] === undefined;
  // Without this header, Node.js would announce a chunked body, which the Engine refuses.
  if (bodyless && request.method !== "GET" && request.method !== "HEAD") {
    headers.push("Content-Length", "0");
  }
  return headers;
}

function withoutHopByHop(rawHeaders: readonly string[]): string[] {
  const kept: string[] = [];
  for (let at = 0; at + 1 < rawHeaders.length; at += 2) {
    const name = rawHeaders[at] ?? "";
    if (!HOP_BY_HOP.has(name.toLowerCase())) kept.push(name, rawHeaders[at + 1] ?? "");
  }
  return kept;
}

/** Lets the client send its body only after the Engine's "100 Continue". */
function awaitContinue(
  request: IncomingMessage,
  response: ServerResponse,
  upstream: ClientRequest,
): void {
  // Without a "100 Continue", it is unknown whether the client sends its body. The connection cannot be used again.
  response.shouldKeepAlive = false;
  upstream.once("continue", () => {
    response.writeContinue();
    request.pipe(upstream);
  });
  upstream.flushHeaders();
}

function passAnswer(
  answer: IncomingMessage,
  response: ServerResponse,
  options: ForwardOptions,
): void {
  const headers = withoutHopByHop(answer.rawHeaders);
  const edited = options.editHeaders?.(headers) ?? headers;
  response.writeHead(answer.statusCode ?? 502, answer.statusMessage, [...edited]);
  // A followed log may have no lines for hours, and its reader waits for the headers.
  response.flushHeaders();
  answer.pipe(response);
  // Node.js keeps the connection of an answer that has arrived whole until it is read, even for a destroyed request.
  response.once("close", () => answer.resume());
  // An incomplete answer must end with an error, or the client would accept half a file.
  answer.once("error", () => response.destroy());
  answer.once("aborted", () => response.destroy());
}

/**
 * Writes the client's request line and headers, and adds `close` to `Connection`. Otherwise a refused connection
 * would stay open, and its next requests would not pass Weft.
 */
function upgradeHead(request: IncomingMessage, url: string): string {
  const lines = [`${request.method} ${url} HTTP/1.1`];
  for (let at = 0; at + 1 < request.rawHeaders.length; at += 2) {
    const name = request.rawHeaders[at] ?? "";
    const value = request.rawHeaders[at + 1] ?? "";
    lines.push(`${name}: ${name.toLowerCase() === "connection" ? `${value}, close` : value}`);
  }
  return `${lines.join("\r\n")}\r\n\r\n`;
}

/** Node.js delivers a chunked body without its framing. The forwarded headers announce chunks, so this adds it again. */
function bodyAsSent(request: IncomingMessage): Readable {
  if (request.headers["transfer-encoding"] === undefined) return request;
  const toChunk = (part: Buffer): Buffer =>
    Buffer.concat([Buffer.from(`${part.length.toString(16)}\r\n`), part, Buffer.from("\r\n")]);
  const chunks = new Transform({
    transform: (part: Buffer, _encoding, done) => done(null, toChunk(part)),
    flush: (done) => done(null, "0\r\n\r\n"),
  });
  return request.pipe(chunks);
}

/** The HTTP answer that refuses an upgrade. */
export function errorHead(error: unknown): string {
  const status = statusOf(error);
  const body = `${JSON.stringify({ message: messageOf(error) })}\n`;
  return (
    `HTTP/1.1 ${status} ${STATUS_CODES[status]}\r\nContent-Type: application/json\r\nConnection: close\r\n` +
    `Content-Length: ${Buffer.byteLength(body)}\r\n\r\n${body}`
  );
}

export async function readAll(answer: IncomingMessage): Promise<Buffer> {
  const chunks: Buffer[] = [];
  let size = 0;
  for await (const chunk of answer as AsyncIterable<Buffer>) {
    size += chunk.length;
    if (size > MAX_ENGINE_ANSWER_BYTES) throw new Error("the Engine's answer is too large");
    chunks.push(chunk);
  }
  return Buffer.concat(chunks);
}
