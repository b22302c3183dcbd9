/** UDP flows that never pause, inside an agent. */
import { createSocket, type Socket } from "node:dgram";
import { once } from "node:events";
import { isOfIPv6 } from "../../../src/base/net/ip-address.ts";
import { PATIENCE } from "../../../src/lab/patience.ts";

export interface Stream {
  readonly name: string;
  readonly address: string;
  readonly port: number;
  readonly from: number;
  readonly source?: string;
  /** The stream begins when the other side has sent a datagram. */
  readonly isSecond?: boolean;
}

export interface Peer {
  readonly address: string;
  readonly port: number;
  /** The server's own port. */
  readonly from: number;
}

export type StreamCall =
  /** Sends from a connected socket. */
  | { readonly step: "begin"; readonly streams: readonly Stream[] }
  /** Answers each datagram with the name and the server's port. */
  | { readonly step: "answer"; readonly name: string; readonly ports: readonly number[] }
  /** Makes the server send to these peers unasked, and to no others. */
  | { readonly step: "greet"; readonly peers: readonly Peer[] }
  | { readonly step: "close" }
  /** Returns what each stream receives while it sends its next datagrams. */
  | { readonly step: "listen" };

/** The distinct datagrams of each stream, by its name. */
export type Received = Readonly<Record<string, readonly string[]>>;

/** An emulator would spend all its time on the usual rate. */
const INTERVAL_MS = 40 * PATIENCE;
const LISTENED_INTERVALS = 5;
const QUESTION = "?";

const servers = new Map<string, Socket>();
const streams = new Map<string, { socket: Socket; isSending: boolean; received: Set<string> }>();
let server = { name: "", peers: [] as readonly Peer[] };
let tick = Promise.withResolvers<void>();

setInterval(() => {
  for (const { socket, isSending } of streams.values()) if (isSending) socket.send(QUESTION);
  for (const { address, port, from } of server.peers)
    servers.get(`${typeOf(address)} ${from}`)?.send(`hello ${server.name}`, port, address);
  tick.resolve();
  tick = Promise.withResolvers();
}, INTERVAL_MS);

export async function perform(call: StreamCall): Promise<Received> {
  if (call.step === "listen") return await listen();
  if (call.step === "begin") await Promise.all(call.streams.map(begin));
  if (call.step === "answer") await answer(call.name, call.ports);
  if (call.step === "greet") server = { ...server, peers: call.peers };
  if (call.step === "close") {
    for (const socket of servers.values()) socket.close();
    servers.clear();
  }
  return {};
}

async function begin({ name, address, port, from, source, isSecond }: Stream): Promise<void> {
  const socket = await bound(typeOf(address), from, source);
  const stream = { socket, isSending: isSecond !== true, received: new Set<string>() };
  socket.on("message", (data) => {
    stream.isSending = true;
    stream.received.add(data.toString());
  });
  await new Promise<void>((resolve) => socket.connect(port, address, resolve));
  streams.set(name, stream);
}

async function answer(name: string, ports: readonly number[]): Promise<void> {
  server = { ...server, name };
  for (const type of ["udp4", "udp6"] as const) {
    for (const port of ports) {
      const socket = await bound(type, port);
      socket.on("message", (_, from) => socket.send(`${name}:${port}`, from.port, from.address));
      servers.set(`${type} ${port}`, socket);
    }
  }
}

async function listen(): Promise<Received> {
  for (const { received } of streams.values()) received.clear();
  for (let count = 0; count < LISTENED_INTERVALS; count++) await tick.promise;
  return Object.fromEntries([...streams].map(([name, { received }]) => [name, [...received]]));
}

/** Like a sender of logs, the socket ignores refusals. */
async function bound(type: "udp4" | "udp6", port: number, address?: string): Promise<Socket> {
  const socket = createSocket({ type, ipv6Only: type === "udp6" });
  await once(socket.bind(port, address), "listening");
  return socket.on("error", () => {});
}

function typeOf(address: string): "udp4" | "udp6" {
  return isOfIPv6(address) ? "udp6" : "udp4";
}
