/** Sends one HTTP request to a daemon. */

import type { IncomingMessage, RequestOptions } from "node:http";
import type { Duplex } from "node:stream";
import { UnavailableError } from "../../../base/errors.ts";
import { request } from "../../../base/net/node-http.ts";
import { command } from "../../../base/text/shell-command.ts";

export interface DaemonLink {
  /** A `relay` is a socket of this process, which passes each connection on to another machine. */
  readonly kind: "socket" | "relay";
  /** For messages. */
  readonly name: string;
  readonly socketPath: string;
}

export const START_ADVICE = "'systemctl start weft' starts the daemon";
export const CONTEXT_ADVICE =
  "'docker context use NAME' chooses a cluster, and 'docker context ls' lists the names";

export function groupAdvice(user = "USER"): string {
  return `${command("sudo", "usermod", "-aG", "docker", user)} admits the user from the next login on`;
}

/** Resolves with the answer, whose body is still to be read. */
export function send(
  link: DaemonLink,
  options: RequestOptions,
  body?: string,
): Promise<IncomingMessage> {
  return new Promise((resolve, reject) => {
    request({ ...options, socketPath: link.socketPath }, resolve)
      .on("error", (cause: NodeJS.ErrnoException) => {
        reject(new UnavailableError(`${link.name}: ${problemOf(link, cause)}`, { cause }));
      })
      .end(body);
  });
}

/** Resolves without a connection if the daemon refuses. */
export function upgrade(
  link: DaemonLink,
  path: string,
): Promise<{ readonly answer: IncomingMessage; readonly connection?: Duplex }> {
  const headers = { Connection: "Upgrade", Upgrade: "tcp" };
  return new Promise((resolve, reject) => {
    request({ method: "POST", path, headers, socketPath: link.socketPath })
      .on("response", (answer) => resolve({ answer }))
      .on("upgrade", (answer, connection, head) => {
        connection.on("error", () => {}).unshift(head);
        resolve({ answer, connection });
      })
      .on("error", (cause: NodeJS.ErrnoException) => {
        reject(new UnavailableError(`${link.name}: ${problemOf(link, cause)}`, { cause }));
      })
      .end();
  });
}

function problemOf({ kind }: DaemonLink, { code = "", message }: NodeJS.ErrnoException): string {
  if (code === "ABORT_ERR") return "the daemon did not answer in time";
  if (kind === "relay") return "the connection ended before the daemon's answer";
  switch (code) {
    case "ENOENT":
      return `${message} (is weft daemon running?)\nOn a cluster's host, ${START_ADVICE}.\nOn another machine, ${CONTEXT_ADVICE}`;
    // The socket's file stays when a daemon is killed. systemd closes connections to a stopped one.
    case "ECONNREFUSED":
    case "ECONNRESET":
    case "EPIPE":
      return `${message} (is weft daemon running?)\n${START_ADVICE}`;
    case "EACCES":
      return `${message} (only root and the group docker may use it)\n${groupAdvice(process.env["USER"])}`;
    default:
      return message;
  }
}
