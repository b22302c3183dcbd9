/** Sends a request of a rehearsal to the daemon. */
import type { IncomingMessage, RequestOptions } from "node:http";
import { UnavailableError } from "../../base/errors.ts";
import { request } from "../../base/net/node-http.ts";

/** Resolves with the answer, whose body is still to be read. */
export function sendToDaemon(
  options: RequestOptions & { readonly socketPath: string },
  body?: Buffer,
): Promise<IncomingMessage> {
  return new Promise((resolve, reject) => {
    request(options, resolve)
      .on("error", (cause) =>
        reject(new UnavailableError(`the daemon did not answer: ${cause.message}`, { cause })),
      )
      .end(body);
  });
}
