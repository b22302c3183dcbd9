/** Turns a stream into a request of HTTP/1, so that one implementation has the API's routes, checks and log. */
import type { IncomingMessage, OutgoingHttpHeaders } from "node:http";
import type { ServerHttp2Stream } from "node:http2";
import { type Duplex, duplexPair } from "node:stream";
import { request } from "../../../base/net/node-http.ts";
import { MAX_HEADER_BYTES } from "../request/http.ts";
import { type Headers, pipeRequestBody } from "./stream-parts.ts";

/** HTTP/2 forbids these (RFC 9113 §8.2.2). */
const OF_CONNECTION = ["connection", "keep-alive", "transfer-encoding", "upgrade"];

/** `serve` gets the server's end of a connection with this one request. */
export function answerAsHttp1(
  stream: ServerHttp2Stream,
  headers: Headers,
  serve: (connection: Duplex) => void,
): void {
  const [client, server] = duplexPair();
  const outgoing = request({
    createConnection: () => client,
    method: String(headers[":method"]),
    path: String(headers[":path"]),
    headers: requestHeaders(headers, !stream.endAfterHeaders),
    maxHeaderSize: MAX_HEADER_BYTES,
  });
  stream.once("close", () => server.destroy());
  server.once("close", () => client.destroy());
  client.once("close", () => server.destroy());
  outgoing.on("error", (error) => {
    if (!stream.headersSent) stream.destroy(error);
  });
  outgoing.once("continue", () => {
    if (!stream.closed) stream.additionalHeaders({ ":status": 100 });
  });
  outgoing.once("response", (answer) => passAnswer(answer, stream));
  serve(server);
  if (!stream.endAfterHeaders) outgoing.flushHeaders();
  pipeRequestBody(stream, outgoing);
}

function requestHeaders(headers: Headers, hasBody: boolean): OutgoingHttpHeaders {
  const isChunked = hasBody && headers["content-length"] === undefined;
  return {
    host: String(headers[":authority"] ?? "docker"),
    ...Object.fromEntries(Object.entries(headers).filter(([name]) => !name.startsWith(":"))),
    ...(isChunked ? { "transfer-encoding": "chunked" } : {}),
  };
}

function passAnswer(answer: IncomingMessage, stream: ServerHttp2Stream): void {
  if (stream.closed) return;
  const kept = Object.entries(answer.headers).filter(([name]) => !OF_CONNECTION.includes(name));
  stream.respond({ ...Object.fromEntries(kept), ":status": answer.statusCode });
  // An incomplete answer resets the stream, or the client would accept half a file.
  answer.on("error", (error) => stream.destroy(error)).pipe(stream);
}
