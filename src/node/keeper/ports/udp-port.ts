/**
 * A socket of a reserved UDP port. Datagrams of IPv6 clients are forwarded to the port at 127.0.0.1, through a socket for
 * each client, so that the kernel can distinguish their flows. IPv4 datagrams that arrive here matched no rule
 * and are dropped.
 */
import { createSocket, type RemoteInfo, type Socket } from "node:dgram";
import type { Clock, Timer } from "../../../base/clock.ts";
import { isOfIPv6 } from "../../../base/net/ip-address.ts";
import { noLookup } from "../no-lookup.ts";
import { type BoundSocket, isIPv4Client, PROXY_TARGET } from "./binder.ts";
import type { OpenFiles } from "./open-files.ts";

/** Clients of one socket at a time. At the limit, a new one replaces the one that was idle longest. */
const UDP_CLIENTS_MAX = 1_024;
/** A client without traffic for this time is forgotten. */
export const UDP_IDLE_MS = 30_000;
/** Interval between checks for idle clients. */
const SWEEP_MS = 5_000;
/** Datagrams kept while a client's socket is created. Further ones are dropped, as by a full queue. */
const PENDING_MAX = 16;

export interface UDPPortComponents {
  readonly clock: Clock;
  readonly files: OpenFiles;
}

interface Flow {
  /** The socket to 127.0.0.1. */
  readonly socket: Socket;
  /** Undefined once the socket is connected. */
  pending: Buffer[] | undefined;
  usedAt: number;
}

export function bindUDP(
  port: number,
  address: string,
  components: UDPPortComponents,
): Promise<BoundSocket> {
  const socket = createSocket({ type: isOfIPv6(address) ? "udp6" : "udp4", lookup: noLookup });
  return new Promise((resolve, reject) => {
    socket.once("error", (error) => {
      socket.close();
      reject(error);
    });
    socket.bind({ port, address, exclusive: true }, () => {
      socket.removeAllListeners("error");
      resolve(new UDPPort(port, socket, components));
    });
  });
}

/** Takes over a socket from another process. */
export function adoptUDP(port: number, socket: Socket, components: UDPPortComponents): BoundSocket {
  return new UDPPort(port, socket, components);
}

class UDPPort implements BoundSocket {
  readonly address: string;
  readonly socket: Socket;
  readonly #port: number;
  readonly #components: UDPPortComponents;
  /** By client, the one that was idle longest first. */
  readonly #flows = new Map<string, Flow>();
  #sweep: Timer | undefined;

  constructor(port: number, socket: Socket, components: UDPPortComponents) {
    this.address = socket.address().address;
    this.socket = socket;
    this.#port = port;
    this.#components = components;
    // An answer that cannot be sent counts as lost.
    socket.on("error", () => {});
    socket.on("message", (data, from) => {
      if (!isIPv4Client(from.address)) this.#onDatagram(data, from);
    });
  }

  async close(): Promise<void> {
    this.#sweep?.cancel();
    for (const key of this.#flows.keys()) this.#forget(key);
    await new Promise<void>((resolve) => this.socket.close(() => resolve()));
  }

  #onDatagram(data: Buffer, from: RemoteInfo): void {
    const key = `${from.address} ${from.port}`;
    const flow = this.#flows.get(key) ?? this.#open(key, from);
    if (flow === undefined) return;
    this.#touch(key, flow);
    if (flow.pending === undefined) flow.socket.send(data);
    else if (flow.pending.length < PENDING_MAX) flow.pending.push(data);
  }

  /** Undefined if the keeper has no file left for clients, and this socket has no client to replace. */
  #open(key: string, client: RemoteInfo): Flow | undefined {
    const { files } = this.#components;
    if (this.#flows.size >= UDP_CLIENTS_MAX || !files.allow(1)) {
      const [oldest] = this.#flows.keys();
      if (oldest === undefined) return undefined;
      this.#forget(oldest);
    }
    const socket = createSocket("udp4");
    files.opened(1);
    const flow: Flow = { socket, pending: [], usedAt: 0 };
    socket.on("connect", () => {
      for (const data of flow.pending ?? []) socket.send(data);
      flow.pending = undefined;
    });
    socket.on("message", (data) => {
      this.#touch(key, flow);
      // Source port 0 means that no answer is wanted (RFC 768), and sending to it would throw.
      if (client.port !== 0) this.socket.send(data, client.port, client.address);
    });
    // "Connection refused": no task answers. The client's next datagram is balanced again.
    socket.on("error", () => this.#forget(key, flow));
    socket.connect(this.#port, PROXY_TARGET);
    this.#sweep ??= this.#nextSweep();
    return flow;
  }

  #touch(key: string, flow: Flow): void {
    flow.usedAt = this.#components.clock.monotonic();
    this.#flows.delete(key);
    this.#flows.set(key, flow);
  }

  #nextSweep(): Timer {
    const { clock } = this.#components;
    return clock.timer("keeper.udp.sweep", SWEEP_MS, () => {
      const limit = clock.monotonic() - UDP_IDLE_MS;
      for (const [key, flow] of this.#flows) {
        if (flow.usedAt > limit) break;
        this.#forget(key);
      }
      this.#sweep = this.#flows.size === 0 ? undefined : this.#nextSweep();
    });
  }

  #forget(key: string, only?: Flow): void {
    const flow = this.#flows.get(key);
    if (flow === undefined || (only !== undefined && only !== flow)) return;
    this.#flows.delete(key);
    flow.socket.close();
    this.#components.files.closed(1);
  }
}
