/** Joins two TCP connections: bytes with backpressure, each direction's end, and resets. */
import { connect, type Socket } from "node:net";
import { PROXY_TARGET } from "./binder.ts";

/** A peer that disappeared is noticed after this time without traffic. */
const KEEPALIVE_MS = 60_000;

/**
 * Connects the client to the port at 127.0.0.1. Calls `onEnd` once, when both sides are closed. Returns a
 * function that resets both.
 */
export function proxyConnection(client: Socket, port: number, onEnd: () => void): () => void {
  const server = connect({ host: PROXY_TARGET, port, allowHalfOpen: true, noDelay: true });
  client.setNoDelay(true);
  client.setKeepAlive(true, KEEPALIVE_MS);
  server.setKeepAlive(true, KEEPALIVE_MS);

  // Any error on one side (refused, reset, timed out) resets the other.
  client.on("error", () => server.resetAndDestroy());
  server.on("error", () => client.resetAndDestroy());
  server.on("connect", () => {
    client.pipe(server);
    server.pipe(client);
  });

  let open = 2;
  const onClose = () => {
    open -= 1;
    if (open === 0) onEnd();
  };
  client.on("close", onClose);
  server.on("close", onClose);
  return () => {
    client.resetAndDestroy();
    server.resetAndDestroy();
  };
}
