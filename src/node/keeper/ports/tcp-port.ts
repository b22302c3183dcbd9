/**
 * A reserved TCP port: a listener that proxies IPv6 clients and closes IPv4 connections.
 */
import { type AddressInfo, createServer, type Server, type Socket } from "node:net";
import { type BoundSocket, isIPv4Client } from "./binder.ts";
import type { OpenFiles } from "./open-files.ts";
import { proxyConnection } from "./userspace-proxy.ts";

/** Limit for proxied connections, over all ports. */
const PROXIED_MAX = 8_192;
const FILES_PER_CONNECTION = 2;

/** Connections that the kernel queues until they are accepted. Further clients retry. */
const BACKLOG = 1_024;

/**
 * Limits the proxied connections of all ports, and resets them when the keeper stops. At the limit, the port
 * with the most connections loses its newest one to a port with fewer. So the clients of one service cannot
 * block those of another.
 */
export class ProxiedConnections {
  readonly #files: OpenFiles;
  readonly #max: number;
  /** Reset functions by port, the newest last. */
  readonly #resets = new Map<number, Set<() => void>>();
  #count = 0;
  #onIdle: (() => void) | undefined;

  constructor(files: OpenFiles, max = PROXIED_MAX) {
    this.#files = files;
    this.#max = max;
  }

  admit(client: Socket, port: number): void {
    const own = this.#resets.get(port) ?? new Set();
    const isFull = this.#count >= this.#max || !this.#files.allow(FILES_PER_CONNECTION);
    if (isFull && !this.#makeRoom(own.size)) {
      client.resetAndDestroy();
      return;
    }
    const reset = proxyConnection(client, port, () => this.#forget(port, reset));
    this.#resets.set(port, own.add(reset));
    this.#count += 1;
    this.#files.opened(FILES_PER_CONNECTION);
  }

  /** Resolves when the last connection has ended by itself. */
  async idle(): Promise<void> {
    if (this.#count > 0) await new Promise<void>((resolve) => (this.#onIdle = resolve));
  }

  reset(): void {
    for (const resets of this.#resets.values()) for (const reset of resets) reset();
  }

  /**
   * Makes room for a port with this many connections. Returns false if no port has more than it would have then.
   */
  #makeRoom(count: number): boolean {
    if (this.#count === 0) return false;
    const [port, most] = [...this.#resets].reduce((a, b) => (b[1].size > a[1].size ? b : a));
    const newest = [...most].at(-1);
    if (newest === undefined || most.size <= count + 1) return false;
    this.#forget(port, newest);
    newest();
    return true;
  }

  #forget(port: number, reset: () => void): void {
    const resets = this.#resets.get(port);
    if (resets?.delete(reset) !== true) return;
    if (resets.size === 0) this.#resets.delete(port);
    this.#count -= 1;
    this.#files.closed(FILES_PER_CONNECTION);
    if (this.#count === 0) this.#onIdle?.();
  }
}

export async function bindTCP(
  port: number,
  address: string,
  proxied: ProxiedConnections,
): Promise<BoundSocket> {
  const server = createServer({ allowHalfOpen: true, pauseOnConnect: true });
  serveTCP(server, port, proxied);
  await listen(server, port, address);
  return bound(server, address);
}

/** Takes over a listener from another process, by moving its handle into a new server. */
export function adoptTCP(port: number, from: Server, proxied: ProxiedConnections): BoundSocket {
  const server = createServer({ allowHalfOpen: true, pauseOnConnect: true });
  serveTCP(server, port, proxied);
  server.on("error", () => {});
  const { address } = from.address() as AddressInfo;
  server.listen(from);
  return bound(server, address);
}

function serveTCP(server: Server, port: number, proxied: ProxiedConnections): void {
  server.on("connection", (client: Socket) => {
    // The connection may be gone already.
    client.on("error", () => {});
    // This also prevents a proxied connection without a rule from connecting to itself for ever.
    if (isIPv4Client(client.remoteAddress)) closeNormally(client);
    else proxied.admit(client, port);
  });
}

/**
 * Closes the connection normally instead of resetting it. Conntrack remembers a reset connection for ten more seconds.
 * A new one from the same client port would take the same path, although rules exist by now (seen with Linux 6.18).
 */
function closeNormally(client: Socket): void {
  client.end(() => client.destroy());
}

function bound(server: Server, address: string): BoundSocket {
  return {
    address,
    socket: server,
    close: () =>
      new Promise((resolve) => {
        // Open connections continue until they end.
        server.close();
        setImmediate(resolve);
      }),
  };
}

function listen(server: Server, port: number, host: string): Promise<void> {
  return new Promise((resolve, reject) => {
    const onListening = () => {
      server.off("error", onError);
      // Accepting can fail when file descriptors run out. The listener stays open.
      server.on("error", () => {});
      resolve();
    };
    const onError = (error: Error) => {
      server.off("listening", onListening);
      reject(error);
    };
    server.once("error", onError).once("listening", onListening);
    server.listen({ port, host, backlog: BACKLOG, exclusive: true });
  });
}
