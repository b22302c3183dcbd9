/** Lets a server of HTTP/1 share its socket with HTTP/2. Node.js can do that only with TLS. */
import type { Server } from "node:http";
import type { Socket } from "node:net";
import type { Duplex } from "node:stream";
import { Server as TLSServer, TLSSocket } from "node:tls";

/** A client that offers both gets the first. Only HTTP/1 can upgrade a connection, as `exec` and `attach` need. */
export const ALPN_PROTOCOLS: readonly string[] = ["http/1.1", "h2"];

/** The start of a client's preface (RFC 9113 §3.4). No request of HTTP/1 begins with it. */
const PREFACE = "PRI * HTTP/2.0";

/**
 * Call it before the server gets other listeners for connections. Returns the function with which the server answers a
 * connection of HTTP/1.
 */
export function divertHttp2(
  server: Server,
  serveHttp2: (socket: Socket) => void,
): (connection: Duplex) => void {
  // The client's certificate is verified before this event.
  const event = server instanceof TLSServer ? "secureConnection" : "connection";
  const listeners = server.listeners(event);
  const serveHttp1 = (connection: Duplex): void => {
    for (const listener of listeners) listener.call(server, connection);
  };
  server.removeAllListeners(event).on(event, (socket: Socket) => {
    const serve = (isHttp2: boolean): void => (isHttp2 ? serveHttp2 : serveHttp1)(socket);
    if (socket instanceof TLSSocket) serve(socket.alpnProtocol === "h2");
    else peek(socket, serve);
  });
  return serveHttp1;
}

/** Reads until the protocol is known, and puts the bytes back. */
function peek(socket: Socket, serve: (isHttp2: boolean) => void): void {
  let head: Buffer = Buffer.alloc(0);
  const drop = (): void => void socket.destroy();
  const onData = (chunk: Buffer): void => {
    head = Buffer.concat([head, chunk]);
    const start = head.toString("latin1", 0, PREFACE.length);
    if (start !== PREFACE && PREFACE.startsWith(start)) return;
    socket.pause().off("data", onData).off("end", drop).off("error", drop).unshift(head);
    serve(start === PREFACE);
    // A session of HTTP/2 takes the bytes from the paused socket.
    if (start !== PREFACE) socket.resume();
  };
  socket.on("data", onData).on("end", drop).on("error", drop);
}
