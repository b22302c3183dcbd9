/** The keeper's server for the Engine's plugin calls. All answers come from the keeper's own state. */
import type { IncomingMessage, Server, ServerResponse } from "node:http";
import { messageOf } from "../../../base/errors.ts";
import type { Logger } from "../../../base/logger.ts";
import { createServer, request as httpRequest } from "../../../base/net/node-http.ts";
import { readBody, sendJSON } from "../http-body.ts";
import { parseObject } from "../json-fields.ts";
import { HandedOverError } from "../state-keeper.ts";
import { decodeRequest, type PluginRequest } from "./requests.ts";

const MEDIA_TYPE = "application/vnd.docker.plugins.v1.2+json";

export interface PluginServerComponents {
  readonly log: Logger;
  /** The plugin socket. After a handover, the old keeper forwards the calls of its open connections there. */
  readonly socketPath: string;
  readonly answer: (request: PluginRequest) => Promise<Readonly<Record<string, unknown>>>;
}

export function createPluginServer(components: PluginServerComponents): Server {
  const server = createServer((request, response) => void serve(components, request, response));
  // The Engine reuses connections. Closing one just before its next call would cost a retry.
  server.keepAliveTimeout = 0;
  return server;
}

/**
 * A refusal is an answer with status 200, and the Engine shows its text to the user. Only unknown paths have
 * another status, because the Engine uses that to find out what a plugin supports.
 */
async function serve(
  components: PluginServerComponents,
  request: IncomingMessage,
  response: ServerResponse,
): Promise<void> {
  const { log, answer } = components;
  const path = request.url ?? "/";
  let body = "";
  try {
    body = await readBody(request);
    const decoded = decodeRequest(path, parseObject(body, "the request"));
    if (decoded === undefined) {
      return sendJSON(response, 404, refusal(`Weft's plugin has no ${path}`), MEDIA_TYPE);
    }
    sendJSON(response, 200, await answer(decoded), MEDIA_TYPE);
    log.debug("answered the Engine", { path });
  } catch (error) {
    if (error instanceof HandedOverError) return forward(components, { path, body }, response);
    log.warn("refused a call of the Engine", { path, error });
    sendJSON(response, 200, refusal(messageOf(error)), MEDIA_TYPE);
  }
}

/** Closes the connection after the answer, so that the Engine's next call reaches the new keeper. */
function forward(
  { socketPath }: PluginServerComponents,
  { path, body }: { readonly path: string; readonly body: string },
  response: ServerResponse,
): void {
  const onward = httpRequest({ socketPath, path, method: "POST", agent: false }, (answer) => {
    response.writeHead(answer.statusCode ?? 500, {
      "Content-Type": MEDIA_TYPE,
      Connection: "close",
    });
    answer.pipe(response);
  });
  onward.on("error", () => response.destroy());
  onward.end(body);
}

/** The Engine reads `Err` from a network driver and `Error` from an IPAM driver. */
function refusal(text: string) {
  return { Err: text, Error: text };
}
