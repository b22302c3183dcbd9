/** A private socket that passes each connection on to the daemon of another machine. Child processes use it too. */
import { once } from "node:events";
import { createServer, type Socket } from "node:net";
import { join } from "node:path";
import type { Duplex } from "node:stream";
import { messageOf } from "../../../base/errors.ts";
import type { DaemonLink } from "./daemon-request.ts";
import { privateDirectory } from "./private-directory.ts";

/** Resolves with a new connection on which Weft has answered. `signal` says that the client has left. */
export type Dial = (signal: AbortSignal) => Promise<Duplex>;

/**
 * Rejects if the first connection fails, so that a login counts against no request's time limit. The socket closes with
 * the process, and does not keep it alive.
 */
export async function startRelay(name: string, dial: Dial): Promise<DaemonLink> {
  (await dial(new AbortController().signal)).destroy();
  const server = createServer({ allowHalfOpen: true }, (client) => void passOn(client, dial));
  const socketPath = join(privateDirectory(), "api.sock");
  await once(server.listen(socketPath).unref(), "listening");
  return { kind: "relay", name, socketPath };
}

async function passOn(client: Socket, dial: Dial): Promise<void> {
  const left = new AbortController();
  client.unref();
  client.on("error", () => {}).once("close", () => left.abort());
  const daemon = await dial(left.signal).catch((error: unknown) => refuse(client, error));
  if (daemon === undefined) return;
  if (left.signal.aborted) return void daemon.destroy();
  // Each direction ends by itself: `docker exec -i` reads output after the end of its input.
  client.pipe(daemon).pipe(client);
  client.once("close", () => daemon.destroy());
  daemon.once("error", () => client.destroy());
}

/** Answers with an error of Docker's API, so that Docker's CLI prints the message too. */
function refuse(client: Socket, error: unknown): undefined {
  const body = JSON.stringify({ message: messageOf(error) });
  const head = [
    "HTTP/1.1 503 Service Unavailable",
    "Content-Type: application/json",
    `Content-Length: ${Buffer.byteLength(body)}`,
    "Connection: close",
  ];
  client.resume().end(`${head.join("\r\n")}\r\n\r\n${body}`);
  return undefined;
}
