/** Reads request bodies, and writes JSON and errors in Docker's format. */

import type { IncomingMessage, ServerResponse } from "node:http";
import { pipeline } from "node:stream/promises";
import { messageWithPlace } from "../../../base/error-place.ts";
import { InvalidParameterError } from "../../../base/errors.ts";
import { statusOf } from "../../../base/net/http-status.ts";
import { batchesOf } from "../../../manager/store/batches.ts";

/** Larger request headers are refused with 431. Go has the same limit. Headers carry registry credentials. */
export const MAX_HEADER_BYTES = 1024 * 1024;

/** Larger bodies for Weft's own paths are refused with 400. SwarmKit's messages have the same limit. */
export const MAX_BODY_BYTES = 4 * 1024 * 1024;

/** Whether the client sends its body only after a "100 Continue". */
export function expectsContinue(request: IncomingMessage): boolean {
  return request.headers.expect?.toLowerCase() === "100-continue";
}

/** The bodies that were read. A request may be sent on to another manager. */
const bodies = new WeakMap<IncomingMessage, Promise<Buffer>>();

/** Reads a request's whole body. Refuses a body that is too large. */
export function readBody(
  request: IncomingMessage,
  response: ServerResponse,
  bytesMax = MAX_BODY_BYTES,
): Promise<Buffer> {
  const body = bodies.get(request) ?? readOnce(request, response, bytesMax);
  bodies.set(request, body);
  return body;
}

async function readOnce(
  request: IncomingMessage,
  response: ServerResponse,
  bytesMax: number,
): Promise<Buffer> {
  if (expectsContinue(request)) response.writeContinue();
  const chunks: Buffer[] = [];
  let size = 0;
  for await (const chunk of request.iterator({ destroyOnReturn: false })) {
    // The stream has no encoding set, so its chunks are buffers.
    const bytes = chunk as Buffer;
    size += bytes.length;
    if (size > bytesMax) break;
    chunks.push(bytes);
  }
  if (size <= bytesMax) return Buffer.concat(chunks);
  // Discards the rest. Some clients, such as Python's, read the answer only when they have sent everything.
  request.resume();
  throw new InvalidParameterError(
    `the request's body is larger than ${bytesMax / (1024 * 1024)} MiB`,
  );
}

/** Answers with JSON, or without a body when `body` is undefined. */
export function sendJson(response: ServerResponse, status: number, body?: unknown): void {
  if (response.headersSent || response.destroyed) return;
  if (body !== undefined) response.setHeader("Content-Type", "application/json");
  if (Array.isArray(body) && !isOneBatch(body)) {
    // An error means that the client has left.
    pipeline(listInParts(body), response.writeHead(status)).catch(() => {});
    return;
  }
  const text = body === undefined ? "" : `${JSON.stringify(body)}\n`;
  response.setHeader("Content-Length", Buffer.byteLength(text));
  response.writeHead(status).end(text);
}

function isOneBatch(list: readonly unknown[]): boolean {
  const [first = []] = batchesOf(list);
  return first.length === list.length;
}

/** A list of configs can be longer than the longest string, which has 512 MB. */
function* listInParts(list: readonly unknown[]): Generator<string> {
  let separator = "[";
  for (const batch of batchesOf(list)) {
    yield `${separator}${JSON.stringify(batch).slice(1, -1)}`;
    separator = ",";
  }
  yield "]\n";
}

/** Answers `{"message": …}` with the status of the error's class. */
export function sendError(response: ServerResponse, error: unknown): void {
  sendJson(response, statusOf(error), { message: messageWithPlace(error) });
}
