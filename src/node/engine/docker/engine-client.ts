/**
 * A thin client for the Docker Engine's HTTP API: JSON calls and byte streams over its unix socket. An Engine that does not
 * answer is an UnavailableError. Other errors have the class of their status and the Engine's text.
 */

import type { ClientRequest, IncomingHttpHeaders, IncomingMessage } from "node:http";
import { Readable } from "node:stream";
import { recordOf, stringOf } from "../../../base/data/decode.ts";
import { parseLargeJson } from "../../../base/data/large-json.ts";
import { messageOf, SystemError, UnavailableError, type WeftError } from "../../../base/errors.ts";
import { engineSocketOf, type IsEngineStopped } from "../../../base/net/engine-socket.ts";
import { errorOfStatus } from "../../../base/net/http-status.ts";
import { request as httpRequest } from "../../../base/net/node-http.ts";
import { decodeInfo, decodeRefusal } from "../../../shared/docker/engine-objects.ts";
import { KEPT_ONLY, KeptConnections, StaleConnectionError } from "./kept-connections.ts";

/** The size below which a chunk of a streamed answer is joined with those that have arrived behind it. */
const SMALL_CHUNK_BYTES = 4_096;
/** The newest API version that this code supports. Older Engines get their own version. */
const NEWEST_API_VERSION = "1.51";
/** Kept connections for GET requests, and as many for other requests. Further ones wait. */
const MAX_CONNECTIONS = 16;
/** The longest silence within a call. The Engine waits 15 s on each plugin call, and a start makes several. */
const CALL_TIMEOUT_MS = 120_000;
/** A longer answer is an error. */
const MAX_BODY_BYTES = 64 * 1024 * 1024;
const SPACE = 0x20;

export type Method = "GET" | "POST" | "DELETE";
export type Query = Readonly<Record<string, string | number | boolean | undefined>>;

export interface CallInit {
  /** Asks for the answer of the Engine's newest API version, which may have more fields. */
  readonly isUnversioned?: boolean;
  readonly query?: Query;
  readonly body?: unknown;
  /** A streamed body in place of `body`. Its error becomes that of the call. */
  readonly upload?: AsyncIterable<Uint8Array>;
  readonly headers?: Readonly<Record<string, string>>;
  readonly signal?: AbortSignal | undefined;
  /** Further statuses that count as success. The call resolves with undefined. */
  readonly harmless?: readonly number[];
  /** The longest silence of the Engine. */
  readonly timeoutMs?: number;
  /** For long calls, which must not occupy a kept connection. */
  readonly ownConnection?: boolean;
  /** The longest answer. MAX_BODY_BYTES when absent. */
  readonly bodyBytesMax?: number;
}

type PingInit = Pick<CallInit, "signal" | "timeoutMs" | "ownConnection">;

interface Attempt {
  readonly method: Method;
  readonly path: string;
  readonly init: CallInit;
  readonly timeoutMs: number;
  readonly agent: KeptConnections | false;
}

export interface EngineClientInit {
  readonly socketPath: string;
  readonly name?: string;
  readonly isEngineStopped?: IsEngineStopped | undefined;
}

export class EngineClient {
  readonly #socketPath: string;
  readonly #isEngineStopped: IsEngineStopped | undefined;
  /** The Engine's address in messages. */
  readonly #name: string;
  /**
   * GET requests have connections of their own. Behind the starts of a hundred tasks they would wait so long that the
   * Engine would seem to hang.
   */
  readonly #questions = new KeptConnections(MAX_CONNECTIONS);
  readonly #orders = new KeptConnections(MAX_CONNECTIONS);
  /** Calls in flight. */
  readonly #requests = new Set<ClientRequest>();
  #isClosed = false;
  #apiVersion: Promise<string> | undefined;

  constructor({ socketPath, name, isEngineStopped }: EngineClientInit) {
    this.#socketPath = socketPath;
    this.#isEngineStopped = isEngineStopped;
    this.#name = name ?? `unix://${socketPath}`;
  }

  /** A call with a JSON answer. Undefined for an empty answer or a harmless status. */
  async call(method: Method, path: string, init: CallInit = {}): Promise<unknown> {
    const agent = method === "GET" ? this.#questions : this.#orders;
    const response = await this.#send({
      method,
      path: await this.#target(path, init),
      init,
      timeoutMs: init.timeoutMs ?? CALL_TIMEOUT_MS,
      agent: init.ownConnection === true ? false : agent,
    });
    const status = response.statusCode ?? 0;
    const body = await this.#bodyOf(response, init.bodyBytesMax);
    if (init.harmless?.includes(status) === true) return undefined;
    if (status < 200 || status > 299) throw errorOf(status, body.toString());
    return body.every((byte) => byte <= SPACE) ? undefined : parse(body);
  }

  /** A call with a streamed answer on its own connection. Ends without an error when the signal is aborted. */
  async stream(
    method: Method,
    path: string,
    init: CallInit = {},
  ): Promise<AsyncIterable<Uint8Array>> {
    const response = await this.#send({
      method,
      path: await this.#target(path, init),
      init,
      timeoutMs: 0,
      agent: false,
    });
    const status = response.statusCode ?? 0;
    if (status < 200 || status > 299) throw errorOf(status, await this.#textOf(response));
    return this.#chunksOf(response, init.signal);
  }

  /** Resolves with the Engine's API version. `/version` and `/info` have it too, but start two programs each. */
  async ping(init: PingInit = {}): Promise<string | undefined> {
    return stringOf((await this.#ping(init))["api-version"]);
  }

  /** The state of the Engine's own swarm mode, such as "inactive". Engines before version 23 have it only in `/info`. */
  async swarmState(): Promise<string> {
    const header = stringOf((await this.#ping({}))["swarm"]);
    if (header !== undefined) return header;
    return decodeInfo(await this.call("GET", "/info")).Swarm.LocalNodeState || "inactive";
  }

  async #ping(init: PingInit): Promise<IncomingHttpHeaders> {
    const timeoutMs = init.timeoutMs ?? CALL_TIMEOUT_MS;
    const agent = init.ownConnection === true ? false : this.#questions;
    const attempt = { method: "GET", path: "/_ping", init, timeoutMs, agent } as const;
    const response = await this.#send(attempt);
    const text = await this.#textOf(response);
    if (response.statusCode !== 200) throw errorOf(response.statusCode ?? 0, text);
    return response.headers;
  }

  /** Closes all connections. Present and later calls fail. The Engine finishes what it has begun. */
  close(): void {
    this.#isClosed = true;
    for (const request of this.#requests) request.destroy();
    this.#questions.destroy();
    this.#orders.destroy();
  }

  async #target(path: string, { query, isUnversioned }: CallInit): Promise<string> {
    const prefix = isUnversioned === true ? "" : `/v${await this.#version()}`;
    return `${prefix}${path}${queryText(query)}`;
  }

  async #version(): Promise<string> {
    this.#apiVersion ??= this.#askVersion();
    try {
      return await this.#apiVersion;
    } catch (error) {
      this.#apiVersion = undefined;
      throw error;
    }
  }

  async #askVersion(): Promise<string> {
    const offered = await this.ping();
    return olderVersion(offered ?? NEWEST_API_VERSION, NEWEST_API_VERSION);
  }

  async #send(attempt: Attempt): Promise<IncomingMessage> {
    try {
      return await this.#sendOnce(attempt);
    } catch (error) {
      // A restarted Engine has closed the kept connection. The request is repeated on a new one.
      if (!(error instanceof StaleConnectionError)) throw error;
      return await this.#sendOnce({ ...attempt, agent: false });
    }
  }

  async #sendOnce(attempt: Attempt): Promise<IncomingMessage> {
    const isStopped = this.#isEngineStopped;
    if (isStopped === undefined) return await this.#request(attempt);
    if (attempt.agent && attempt.agent.hasIdle) return await this.#request(attempt, KEPT_ONLY);
    if (!(await isStopped())) return await this.#request(attempt);
    this.#apiVersion = undefined;
    throw new EngineConnectionError(`the Docker daemon at ${this.#name} is stopped`);
  }

  #request(attempt: Attempt, limit?: typeof KEPT_ONLY): Promise<IncomingMessage> {
    const { method, path, init } = attempt;
    if (this.#isClosed) return Promise.reject(this.#unavailable(new Error("the client is closed")));
    const body = init.body === undefined ? undefined : JSON.stringify(init.body);
    const headers: Record<string, string> = { host: "docker", ...init.headers };
    if (body !== undefined) headers["content-type"] = "application/json";
    return new Promise((resolve, reject) => {
      const request = httpRequest(
        {
          socketPath: engineSocketOf(this.#socketPath),
          method,
          path,
          headers,
          agent: attempt.agent,
          timeout: attempt.timeoutMs,
          signal: init.signal,
          ...limit,
        },
        resolve,
      );
      const abandon = (error: Error) => {
        reject(error);
        request.destroy();
      };
      this.#requests.add(request);
      request.on("close", () => this.#requests.delete(request));
      request.on("timeout", () => request.destroy(new Error("the Docker Engine does not answer")));
      request.on("error", (error) => {
        if (init.signal?.aborted === true) return reject(error);
        if (error instanceof StaleConnectionError) return reject(error);
        if (request.reusedSocket && method === "GET") return reject(new StaleConnectionError());
        reject(this.#unavailable(error));
      });
      if (init.upload === undefined) request.end(body);
      else Readable.from(init.upload, { objectMode: false }).on("error", abandon).pipe(request);
    });
  }

  async #textOf(response: IncomingMessage): Promise<string> {
    return (await this.#bodyOf(response)).toString();
  }

  async #bodyOf(response: IncomingMessage, bytesMax = MAX_BODY_BYTES): Promise<Buffer> {
    const chunks: Uint8Array[] = [];
    let size = 0;
    for await (const chunk of this.#chunksOf(response)) {
      size += chunk.length;
      if (size > bytesMax) throw new SystemError("the Docker Engine's answer is too long");
      chunks.push(chunk);
    }
    return Buffer.concat(chunks);
  }

  async *#chunksOf(response: IncomingMessage, signal?: AbortSignal): AsyncIterable<Uint8Array> {
    try {
      for await (const chunk of response) yield withBuffered(chunk as Buffer, response);
    } catch (error) {
      if (signal?.aborted === true) return;
      throw this.#unavailable(error);
    }
  }

  #unavailable(cause: unknown): EngineConnectionError {
    // The next Engine on this socket may be another version.
    this.#apiVersion = undefined;
    const code = recordOf(cause)["code"];
    if (code === "ECONNREFUSED" || code === "ENOENT") {
      return new EngineConnectionError(
        `Cannot connect to the Docker daemon at ${this.#name}. Is the docker daemon running?`,
        { cause },
      );
    }
    return new EngineConnectionError(
      `the Docker daemon at ${this.#name} went away: ${messageOf(cause)}`,
      { cause },
    );
  }
}

/** The Engine did not answer, or its connection failed. A 503 of a working Engine is a plain UnavailableError. */
export class EngineConnectionError extends UnavailableError {}

function queryText(query: Query | undefined): string {
  const parameters = new URLSearchParams();
  for (const [name, value] of Object.entries(query ?? {})) {
    if (value !== undefined) parameters.set(name, String(value));
  }
  const text = parameters.toString();
  return text === "" ? "" : `?${text}`;
}

function parse(body: Buffer): unknown {
  try {
    return parseLargeJson(body);
  } catch (cause) {
    throw new SystemError("the Docker Engine's answer is not JSON", { cause });
  }
}

/** As 1.41 and 1.51. */
export function olderVersion(left: string, right: string): string {
  const [leftMajor = 0, leftMinor = 0] = left.split(".").map(Number);
  const [rightMajor = 0, rightMinor = 0] = right.split(".").map(Number);
  const difference = leftMajor - rightMajor || leftMinor - rightMinor;
  return difference <= 0 ? left : right;
}

/** The Engine's error in the class of its status, with the Engine's text. */
function errorOf(status: number, body: string): WeftError {
  const message = refusalText(body) ?? `the Docker Engine answered with status ${status}`;
  return errorOfStatus(status, message);
}

function refusalText(body: string): string | undefined {
  try {
    return decodeRefusal(JSON.parse(body)).message;
  } catch {
    return body.trim() === "" ? undefined : body.trim();
  }
}

/**
 * Joins a chunk with the buffered ones. The Engine sends each log line as a chunk of HTTP, and Node.js passes these on one
 * at a time.
 */
function withBuffered(chunk: Buffer, response: IncomingMessage): Buffer {
  // A larger read would raise the stream's limit.
  const bytes = Math.min(response.readableLength, response.readableHighWaterMark);
  if (chunk.length >= SMALL_CHUNK_BYTES || bytes === 0) return chunk;
  const further = response.read(bytes) as Buffer | null;
  return further === null ? chunk : Buffer.concat([chunk, further]);
}
