/** Sends one HTTP request to a daemon. */
import type { Agent, IncomingMessage, RequestOptions } from "node:http";
import { UnavailableError } from "../../../base/errors.ts";
import { request } from "../../../base/net/node-http.ts";

/** Hints for failed connections. The socket's file stays when a daemon is killed. systemd closes connections to a stopped one. */
const HINTS: Readonly<Record<string, string>> = {
  ENOENT: " (is weft daemon running?)",
  ECONNREFUSED: " (is weft daemon running?)",
  ECONNRESET: " (is weft daemon running?)",
  EPIPE: " (is weft daemon running?)",
  EACCES: " (only root and the group docker may use it)",
};

/** `name` is for messages. */
export type DaemonLink =
  | { readonly kind: "socket"; readonly name: string; readonly socketPath: string }
  | { readonly kind: "dialed"; readonly name: string; readonly agent: Agent };

/** Resolves with the answer, whose body is still to be read. */
export function send(
  link: DaemonLink,
  options: RequestOptions,
  body?: string,
): Promise<IncomingMessage> {
  const via = link.kind === "socket" ? { socketPath: link.socketPath } : { agent: link.agent };
  return new Promise((resolve, reject) => {
    request({ ...options, ...via }, resolve)
      .on("error", (cause: NodeJS.ErrnoException) => {
        const hint = HINTS[cause.code ?? ""] ?? "";
        reject(new UnavailableError(`${link.name}: ${cause.message}${hint}`, { cause }));
      })
      .end(body);
  });
}
