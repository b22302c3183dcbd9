/** Passes on the headers and the body of an HTTP/2 stream. */
import type { Http2Stream, SessionOptions } from "node:http2";
import type { Writable } from "node:stream";
import { MAX_HEADER_BYTES } from "../request/http.ts";

export const SESSION_OPTIONS: SessionOptions = {
  maxSendHeaderBlockLength: MAX_HEADER_BYTES,
  // Go's server has the same limits. Further streams wait in the client.
  settings: { maxHeaderListSize: MAX_HEADER_BYTES, maxConcurrentStreams: 250 },
};

export type Headers = Readonly<Record<string, string | string[]>>;

/** Keeps repeated headers apart, which Node.js would join. BuildKit lists a session's methods in that way. */
export function headersOf(raw: readonly string[]): Headers {
  const headers = new Map<string, string | string[]>();
  for (let at = 0; at + 1 < raw.length; at += 2) {
    const [name = "", value = ""] = raw.slice(at, at + 2);
    const earlier = headers.get(name);
    headers.set(name, earlier === undefined ? value : [earlier, value].flat());
  }
  return Object.fromEntries(headers);
}

/** Node.js also ends the data of a stream that was reset. Half an upload must not pass for a whole one. */
export function pipeRequestBody(stream: Http2Stream, to: Writable): void {
  stream.pipe(to, { end: false });
  stream.once("end", () => {
    if (!stream.closed) to.end();
  });
  // After an early answer, the client may still send the rest.
  to.once("close", () => stream.unpipe(to).resume());
}
