/** The connection that identifies a request's client. A request of HTTP/2 arrives on a pipe within this process. */
import type { IncomingMessage } from "node:http";
import type { Socket } from "node:net";
import type { Duplex } from "node:stream";

const clients = new WeakMap<Duplex, Socket>();

export function setClientSocket(pipe: Duplex, client: Socket): void {
  clients.set(pipe, client);
}

export function clientSocketOf({ socket }: Pick<IncomingMessage, "socket">): Socket {
  return clients.get(socket) ?? socket;
}
