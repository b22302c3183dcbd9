/** Sends one request to a task's node, over a connection of its own. */
import { once } from "node:events";
import type { ClientRequest, IncomingMessage, ServerResponse } from "node:http";
import type { Duplex } from "node:stream";
import { messageOf, UnavailableError, WeftError } from "../../../base/errors.ts";
import { request as httpRequest } from "../../../base/net/node-http.ts";
import { errorHead, forwardTo, pipeUpgraded, readAll } from "../engine/engine-proxy.ts";
import { MAX_HEADER_BYTES } from "../request/http.ts";

export interface TaskAnswer {
  readonly status: number;
  readonly body: Buffer;
}

/** Forwards a request and its answer as streams. */
export function forwardOver(
  connection: Duplex,
  request: IncomingMessage,
  response: ServerResponse,
  url: string,
): Promise<void> {
  const open = (method: string, headers: readonly string[]) =>
    requestOver(connection, method, url, headers);
  return forwardTo({ open, away }, request, response).finally(() => connection.destroy());
}

/** Joins an upgraded connection with the one to the task. */
export function spliceOver(
  connection: Duplex,
  upgraded: { readonly request: IncomingMessage; readonly client: Duplex; readonly head: Buffer },
  url: string,
): void {
  const { request, client, head } = upgraded;
  connection.on("error", (error) => {
    if (connection.readableDidRead) client.destroy();
    else client.end(errorHead(error)).resume();
  });
  client.once("close", () => connection.destroy());
  pipeUpgraded(request, client, head, connection, url);
}

/** Sends a GET, or a POST of JSON, and reads the whole answer. */
export async function askOver(
  connection: Duplex,
  url: string,
  body: Buffer | undefined,
): Promise<TaskAnswer> {
  const headers = ["Host", "docker", "Content-Length", String(body?.length ?? 0)];
  if (body !== undefined) headers.push("Content-Type", "application/json");
  try {
    const request = requestOver(connection, body === undefined ? "GET" : "POST", url, headers);
    request.on("error", () => {}).end(body);
    const [answer] = (await once(request, "response")) as [IncomingMessage];
    return { status: answer.statusCode ?? 502, body: await readAll(answer) };
  } catch (error) {
    throw away(error);
  } finally {
    connection.destroy();
  }
}

function requestOver(
  connection: Duplex,
  method: string,
  path: string,
  headers: readonly string[],
): ClientRequest {
  return httpRequest({
    method,
    path,
    // Otherwise the node would close the connection after an early answer, while the body is still being sent.
    headers: [...headers, "Connection", "keep-alive"],
    createConnection: () => connection,
    maxHeaderSize: MAX_HEADER_BYTES,
  });
}

function away(cause: unknown): WeftError {
  if (cause instanceof WeftError) return cause;
  return new UnavailableError(`the task's node did not answer: ${messageOf(cause)}`, { cause });
}
