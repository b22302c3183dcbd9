/**
 * A member's connections to the others, through the sockets of Weft's relay. As in etcd, each member opens a connection
 * to each other one, receives on it, and has no timeout for it.
 */
import { join } from "node:path";
import type { Duplex } from "node:stream";
import { connect, createServer } from "../platform/net.ts";
import { currentProcess } from "../world/process.ts";
import type { Message, Received, Sender } from "./messages.ts";

const DIAL_AGAIN_MS = 100;
const LINK_MS = 1_667;

export interface PeersInit {
  readonly own: Sender;
  readonly directory: string;
  /** Returns the answer, if the connection is to end with one. */
  readonly onMessage: (message: Received) => Message | undefined;
}

export function socketOf(directory: string, url: string): string {
  return join(directory, url.slice("unix://".length));
}

export class Peers {
  readonly #init: PeersInit;
  readonly #process = currentProcess();
  #urls: readonly string[] = [];
  /** The connections by the other member's URL. */
  readonly #dialed = new Map<string, Duplex>();
  readonly #accepted = new Map<string, Duplex>();

  constructor(init: PeersInit) {
    this.#init = init;
    const server = createServer((socket) => this.#accept(socket));
    server.listen(socketOf(init.directory, init.own.url));
    this.#sendLinks();
  }

  connectTo(urls: readonly string[]): void {
    this.#urls = urls.filter((url) => url !== this.#init.own.url);
    for (const [url, socket] of this.#dialed) if (!urls.includes(url)) socket.destroy();
    for (const url of this.#urls) if (!this.#dialed.has(url)) this.#dial(url);
  }

  /** The message is lost if there is no connection. */
  send(url: string, message: Message): void {
    const socket = this.#accepted.get(url) ?? this.#dialed.get(url);
    if (socket?.writable === true) socket.write(lineOf(this.#init.own, message));
  }

  #dial(url: string): void {
    const { directory, own, onMessage } = this.#init;
    const socket = connect(socketOf(directory, url));
    this.#dialed.set(url, socket);
    socket.write(lineOf(own, { kind: "link" }));
    readMessages(socket, onMessage);
    socket.once("close", () => {
      this.#process.post(DIAL_AGAIN_MS, () => {
        this.#dialed.delete(url);
        if (this.#urls.includes(url)) this.#dial(url);
      });
    });
  }

  #accept(socket: Duplex): void {
    const { own, onMessage } = this.#init;
    readMessages(socket, (message) => {
      const answer = onMessage(message);
      if (answer !== undefined) return void socket.end(lineOf(own, answer));
      if (message.kind !== "link") return;
      const { url } = message.from;
      this.#accepted.get(url)?.destroy();
      this.#accepted.set(url, socket);
      this.send(url, { kind: "link" });
      socket.once("close", () => {
        if (this.#accepted.get(url) === socket) this.#accepted.delete(url);
      });
    });
  }

  #sendLinks(): void {
    for (const url of this.#accepted.keys()) this.send(url, { kind: "link" });
    this.#process.post(LINK_MS, () => this.#sendLinks());
  }
}

/** Resolves with the answer, or with undefined if the connection ends without one. */
export function askOnce(path: string, from: Sender, message: Message) {
  return new Promise<Received | undefined>((resolve) => {
    const socket = connect(path);
    socket.write(lineOf(from, message));
    readMessages(socket, resolve);
    socket.once("close", () => resolve(undefined));
  });
}

function lineOf(from: Sender, message: Message): string {
  return `${JSON.stringify({ ...message, from })}\n`;
}

function readMessages(socket: Duplex, onMessage: (message: Received) => unknown): void {
  let rest = "";
  socket.on("error", () => socket.destroy());
  socket.on("data", (data: Buffer) => {
    const lines = `${rest}${data.toString()}`.split("\n");
    rest = lines.pop() ?? "";
    for (const line of lines) if (socket.writable) onMessage(JSON.parse(line) as Received);
  });
}
