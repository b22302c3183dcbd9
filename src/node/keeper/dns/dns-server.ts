/** Answers DNS queries on a UDP socket and a TCP listener that were bound elsewhere. */

import type { Socket as DatagramSocket } from "node:dgram";
import type { Server, Socket } from "node:net";
import { messagesOf, withLength } from "./framing.ts";
import type { Responder } from "./responder.ts";

/** For each listener. At the limit new clients are disconnected and may retry. */
const STREAM_CLIENTS_MAX = 64;
/** An idle TCP client is disconnected after this time. */
const STREAM_IDLE_MS = 10_000;

export interface DnsServerComponents {
  readonly responder: Responder;
  readonly datagrams: DatagramSocket;
  readonly streams: Server;
}

export class DnsServer {
  readonly #components: DnsServerComponents;
  readonly #clients = new Set<Socket>();
  #closed = false;

  constructor(components: DnsServerComponents) {
    this.#components = components;
    const { datagrams, streams } = components;
    datagrams.on("message", (data, from) => {
      // Port 0 cannot be answered, and sending to it would throw.
      if (from.port === 0) return;
      const answer = components.responder.respond(data, "udp");
      if (answer === undefined) return;
      const send = (bytes: Buffer | undefined) => {
        if (bytes !== undefined && !this.#closed) datagrams.send(bytes, from.port, from.address);
      };
      if (answer instanceof Promise) void answer.then(send);
      else send(answer);
    });
    // The client has gone or a buffer is full. It will ask again.
    datagrams.on("error", () => {});
    streams.on("connection", (client) => this.#serve(client));
    streams.on("error", () => {});
  }

  /** Closes both sockets. Pending answers are dropped. */
  async close(): Promise<void> {
    if (this.#closed) return;
    this.#closed = true;
    const { datagrams, streams } = this.#components;
    for (const client of this.#clients) client.destroy();
    await Promise.all([
      new Promise<void>((resolve) => datagrams.close(() => resolve())),
      new Promise<void>((resolve) => streams.close(() => resolve())),
    ]);
  }

  #serve(client: Socket): void {
    if (this.#clients.size >= STREAM_CLIENTS_MAX) {
      client.destroy();
      return;
    }
    this.#clients.add(client);
    client.on("close", () => this.#clients.delete(client));
    client.on("error", () => client.destroy());
    client.setTimeout(STREAM_IDLE_MS, () => client.destroy());
    void this.#answerAll(client).catch(() => client.destroy());
  }

  /**
   * Answers the cluster's names at once and external ones when they arrive, so a client may send further queries
   * in between. A client that does not read its answers is not read either.
   */
  async #answerAll(client: Socket): Promise<void> {
    const waiting = new Set<Promise<void>>();
    for await (const data of messagesOf(client)) {
      const answer = this.#components.responder.respond(data, "tcp");
      if (answer === undefined) break;
      if (answer instanceof Promise) {
        const written = answer.then((bytes) => send(client, bytes));
        waiting.add(written);
        void written.finally(() => waiting.delete(written));
      } else {
        send(client, answer);
      }
      if (client.writableNeedDrain) {
        await new Promise((resolve) => client.once("drain", resolve).once("close", resolve));
      }
    }
    await Promise.all(waiting);
    client.end();
  }
}

function send(client: Socket, answer: Buffer | undefined): void {
  if (answer !== undefined && !client.destroyed) client.write(withLength(answer));
}
