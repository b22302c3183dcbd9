/**
 * A task's network namespace with Weft's programs, and its clients. The test holds both ends of each connection, so it
 * decides where segments end, and in which order they are sent.
 */

import { writeFileSync } from "node:fs";
import { constants } from "node:os";
import { checkResult } from "../../../src/kernel/bpf/bpf-object.ts";
import { libc } from "../../../src/kernel/system/libc.ts";
import { inNetworkNamespace } from "../../../src/kernel/system/netns.ts";
import {
  AF_INET,
  AF_INET6,
  MSG_DONTWAIT,
  SOCK_CLOEXEC,
  SOCK_STREAM,
  socketAddress,
} from "../../../src/kernel/system/sockets.ts";
import type { ConnectionRecord } from "../../../src/node/datapath/requests/connection-state.ts";
import { connectionsOf } from "../../../src/node/datapath/requests/connections.ts";
import { ip, LinkedPair } from "../datapath/linked-pair.ts";
import { awaitInput, listen, stayOnOneProcessor } from "./socket-calls.ts";

export const TASK = { 4: "10.98.0.2", 6: "fd98::2" } as const;
const CLIENT = { 4: "10.98.0.1", 6: "fd98::1" } as const;
export const PORT = 80;
/** The listener at this port gets a connection only with its first data. */
export const DEFERRING_PORT = 81;
const IPPROTO_TCP = 6;
const TCP_NODELAY = 1;
const TCP_DEFER_ACCEPT = 9;

export class ObservedTask implements Disposable {
  readonly pair: LinkedPair;
  readonly namespace: string;
  readonly clientNamespace: string;
  readonly #listeners = new Map<number, number>();
  readonly #sockets: number[] = [];
  #lastPort = 10_000;

  constructor(name: string) {
    stayOnOneProcessor();
    this.pair = new LinkedPair(name, TASK[4], CLIENT[4]);
    this.namespace = `/run/netns/${this.pair.server}`;
    this.clientNamespace = `/run/netns/${this.pair.client}`;
    ip("-n", this.pair.server, "address", "add", `${TASK[6]}/64`, "dev", "eth0", "nodad");
    ip("-n", this.pair.client, "address", "add", `${CLIENT[6]}/64`, "dev", "eth0", "nodad");
    // Fast Open for all listeners, without a cookie.
    inNetworkNamespace(this.namespace, () =>
      writeFileSync("/proc/sys/net/ipv4/tcp_fastopen", "0x602"),
    );
    for (const port of [PORT, DEFERRING_PORT]) {
      this.#listeners.set(port, this.#listen(this.namespace, port));
    }
  }

  /** A client's port that no other connection has. */
  nextPort(): number {
    return ++this.#lastPort;
  }

  connect(family: 4 | 6 = 4, port = PORT): Talk {
    const clientPort = this.nextPort();
    const client = this.#socket(this.clientNamespace, CLIENT[family], clientPort);
    checkResult("connect", libc().connect(client, socketAddress(TASK[family], port)));
    if (port === DEFERRING_PORT) return new Talk(clientPort, client, () => this.accept(port));
    const server = this.accept();
    return new Talk(clientPort, client, () => server);
  }

  /** A connection that the task opens to a server outside. */
  connectOutwards(): Talk {
    const port = this.nextPort();
    const listener = this.#listen(this.clientNamespace, port);
    const client = this.#socket(this.namespace, TASK[4], 0);
    checkResult("connect", libc().connect(client, socketAddress(CLIENT[4], port)));
    return new Talk(port, client, () => this.#accept(listener));
  }

  accept(port = PORT): number {
    return this.#accept(this.#listeners.get(port) ?? -1);
  }

  /** The record of each connection, by the port of its end outside the task. */
  async records(): Promise<ReadonlyMap<number, ConnectionRecord | undefined>> {
    const portOf = (remote: string) => Number.parseInt(remote.split(":")[1] ?? "", 16);
    const all = await connectionsOf(this.namespace);
    return new Map(all.map(({ remote, record }) => [portOf(remote), record]));
  }

  async summary({ port }: { readonly port: number }): Promise<string> {
    const records = await this.records();
    return records.has(port) ? summaryOf(records.get(port)) : "not listed";
  }

  /** Closes the socket with the task. */
  own(fd: number): number {
    this.#sockets.push(fd);
    return fd;
  }

  [Symbol.dispose](): void {
    for (const fd of this.#sockets) libc().close(fd);
    this.pair[Symbol.dispose]();
  }

  #socket(namespace: string, address: string, port: number): number {
    const family = address.includes(":") ? AF_INET6 : AF_INET;
    const open = () => libc().socket(family, SOCK_STREAM | SOCK_CLOEXEC, 0);
    const fd = this.own(checkResult("open a socket", inNetworkNamespace(namespace, open)));
    libc().setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, 1);
    checkResult("bind", libc().bind(fd, socketAddress(address, port)));
    return fd;
  }

  #listen(namespace: string, port: number): number {
    const fd = this.#socket(namespace, "::", port);
    if (port === DEFERRING_PORT) libc().setsockopt(fd, IPPROTO_TCP, TCP_DEFER_ACCEPT, 600);
    checkResult("listen", listen(fd, 16));
    return fd;
  }

  #accept(listener: number): number {
    awaitInput(listener);
    return this.own(checkResult("accept", libc().accept4(listener, SOCK_CLOEXEC)));
  }
}

/** For HTTP/1, the numbers of finished and of begun requests: "1 of 2". */
export function summaryOf(record: ConnectionRecord | undefined): string {
  if (record?.protocol === "http1") return `${record.finished} of ${record.requests}`;
  return record?.protocol ?? "no record";
}

/** Both ends of a connection. Texts have one character for each byte. */
export class Talk {
  readonly port: number;
  readonly client: number;
  readonly #accept: () => number;
  #server: number | undefined;

  constructor(port: number, client: number, accept: () => number) {
    this.port = port;
    this.client = client;
    this.#accept = accept;
  }

  get server(): number {
    return (this.#server ??= this.#accept());
  }

  /** Sends from the client, and returns what the server has read. */
  ask(text: string): string {
    return carry(text, this.client, () => this.server);
  }

  /** Sends from the server, and returns what the client has read. */
  answer(text: string): string {
    return carry(text, this.server, () => this.client);
  }
}

function carry(text: string, from: number, to: () => number): string {
  const bytes = Buffer.from(text, "latin1");
  let arrived = "";
  while (arrived.length < bytes.length) {
    const sent = libc().send(from, bytes.subarray(arrived.length), MSG_DONTWAIT);
    // The sender's buffer is full until the last acknowledgement arrives.
    if (sent !== -constants.errno.EAGAIN) arrived += read(to(), checkResult("send", sent));
  }
  return arrived;
}

export function write(fd: number, text: string): void {
  checkResult("send", libc().send(fd, Buffer.from(text, "latin1"), 0));
}

/** Blocks until the socket has received this many bytes. */
export function read(fd: number, length: number): string {
  const bytes = Buffer.alloc(length);
  for (let at = 0; at < length;) {
    awaitInput(fd);
    const count = checkResult("receive", libc().recv(fd, bytes.subarray(at), MSG_DONTWAIT));
    if (count === 0) throw new Error("the connection has ended");
    at += count;
  }
  return bytes.toString("latin1");
}
