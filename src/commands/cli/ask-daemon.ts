/** Calls a daemon's API over its unix socket. */

import type { IncomingMessage } from "node:http";
import { text } from "node:stream/consumers";
import { NotFoundError, UnavailableError } from "../../base/errors.ts";
import { request } from "../../base/net/node-http.ts";
import { withoutRpcWords } from "../../base/text/rpc-words.ts";
import { WARNING_HEADER } from "../../shared/cluster/nodes/manager-warning.ts";
import { UsageError } from "./usage-error.ts";
import { warnOnce } from "./warn-once.ts";

const TIMEOUT_MS = 10_000;

/** Hints for failed connections. The socket's file stays when a daemon is killed. systemd closes connections to a stopped one. */
const HINTS: Readonly<Record<string, string>> = {
  ENOENT: " (is weft daemon running?)",
  ECONNREFUSED: " (is weft daemon running?)",
  ECONNRESET: " (is weft daemon running?)",
  EPIPE: " (is weft daemon running?)",
  EACCES: " (only root and the group docker may use it)",
};

interface AskOptions {
  /** The request's body. */
  readonly json?: unknown;
  readonly timeoutMs?: number;
}

/** Resolves with the decoded JSON of a successful answer; rejects with the daemon's error message. */
export async function askDaemon(
  host: string,
  path: string,
  method: "GET" | "POST" = "GET",
  options: AskOptions = {},
): Promise<unknown> {
  const { status, body } = await ask(socketPathOf(host), path, method, options);
  if (status !== 200) throw refusalOf(status, body);
  return JSON.parse(body) as unknown;
}

/** Resolves with a successful answer whose body is still to be read. It has no time limit but the signal. */
export async function streamFromDaemon(
  host: string,
  path: string,
  signal: AbortSignal,
): Promise<IncomingMessage> {
  const socketPath = socketPathOf(host);
  const incoming = await new Promise<IncomingMessage>((resolve, reject) => {
    request({ socketPath, path, signal }, resolve)
      .on("error", (cause) => reject(noAnswer(socketPath, cause)))
      .end();
  });
  if (incoming.statusCode !== 200) throw refusalOf(incoming.statusCode ?? 0, await text(incoming));
  return incoming;
}

export function socketPathOf(host: string): string {
  const socketPath = /^unix:\/\/(\/.*)$/.exec(host)?.[1];
  if (socketPath === undefined)
    throw new UsageError(
      `the host must be a unix socket such as unix:///run/weft.sock, not '${host}'`,
    );
  return socketPath;
}

function refusalOf(status: number, body: string): Error {
  const message = (JSON.parse(body) as { readonly message?: unknown } | null)?.message;
  const reason =
    typeof message === "string" ? withoutRpcWords(message) : `status ${status}: ${body}`;
  if (status === 404) return new NotFoundError(reason);
  return status === 400 ? new UsageError(reason) : new UnavailableError(reason);
}

function ask(
  socketPath: string,
  path: string,
  method: string,
  { json, timeoutMs = TIMEOUT_MS }: AskOptions,
): Promise<{ status: number; body: string }> {
  return new Promise((resolve, reject) => {
    const signal = AbortSignal.timeout(timeoutMs);
    const outgoing = request({ socketPath, path, method, signal }, (incoming) => {
      warnOnce(incoming.headers[WARNING_HEADER.toLowerCase()]);
      const chunks: Buffer[] = [];
      incoming.on("data", (chunk: Buffer) => chunks.push(chunk));
      incoming.once("error", reject);
      incoming.once("end", () => {
        const body = Buffer.concat(chunks).toString("utf8");
        resolve({ status: incoming.statusCode ?? 0, body });
      });
    });
    outgoing.once("error", (cause) => reject(noAnswer(socketPath, cause)));
    outgoing.end(json === undefined ? undefined : JSON.stringify(json));
  });
}

/** The error of a failed connection to the daemon. */
export function noAnswer(socketPath: string, cause: NodeJS.ErrnoException): UnavailableError {
  const hint = HINTS[cause.code ?? ""] ?? "";
  return new UnavailableError(`${socketPath}: ${cause.message}${hint}`, { cause });
}
