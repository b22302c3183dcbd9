/**
 * A small SCTP exchange over raw sockets (RFC 9260), for kernels without SCTP. A server answers the association's first
 * data with its name and the client's address and port.
 */
import { addressOfBytes } from "../../../src/base/net/ip-address.ts";
import { completeSCTP } from "../../../src/kernel/packets/sctp-packet.ts";
import koffi from "../../../src/kernel/system/koffi.ts";
import { libc } from "../../../src/kernel/system/libc.ts";
import {
  AF_INET,
  AF_INET6,
  MSG_DONTWAIT,
  SOCK_CLOEXEC,
  SOCK_RAW,
  socketAddress,
} from "../../../src/kernel/system/sockets.ts";
import type { Ask } from "./agent.ts";

const IPPROTO_SCTP = 132;
const HEADER_BYTES = 12;
const DATA = 0;
const INIT = 1;
const INIT_ACK = 2;
const HEARTBEAT = 4;
const ABORT = 6;
const COOKIE_ECHO = 10;
const COOKIE_ACK = 11;
const STATE_COOKIE = 7;
/** Data in one piece. */
const WHOLE = 3;
const DATA_FIELDS_BYTES = 12;
const SERVER_TAG = 0x5e57e5;
const POLL_MS = 2;
/** Conntrack forgets a handshake after a second, and this program may wait longer for a core. So a client begins again. */
const REPEAT_MS = 1_000;
/** The kernel's answers to an unknown protocol: protocol unreachable, and an unknown next header. */
const REFUSALS: ReadonlySet<number> = new Set([-92, -71, -111]);

const recvfrom = koffi
  .load("libc.so.6")
  .func(
    "long recvfrom(int fd, _Out_ uint8_t *into, size_t n, int flags, _Out_ uint8_t *from, _Inout_ uint32_t *length)",
  );

interface Packet {
  readonly from: string;
  readonly fromPort: number;
  readonly port: number;
  readonly tag: number;
  readonly chunk: number;
  /** After the chunk's header. */
  readonly value: Buffer;
}

class RawSCTP {
  readonly #fd: number;
  readonly #isIPv6: boolean;

  constructor(isIPv6: boolean) {
    this.#isIPv6 = isIPv6;
    this.#fd = libc().socket(isIPv6 ? AF_INET6 : AF_INET, SOCK_RAW | SOCK_CLOEXEC, IPPROTO_SCTP);
    if (this.#fd < 0) throw new Error(`no raw socket: errno ${-this.#fd}`);
  }

  /** Errors that the server's host reports belong to this socket then. */
  connect(address: string): void {
    libc().connect(this.#fd, socketAddress(address));
  }

  close(): void {
    libc().close(this.#fd);
  }

  send(
    { from, to, address }: { from: number; to: number; address: string },
    [tag, chunk, value]: readonly [tag: number, chunk: number, value: Buffer],
  ): void {
    const length = 4 + value.length;
    const bytes = Buffer.alloc(HEADER_BYTES + Math.ceil(length / 4) * 4);
    bytes.writeUInt16BE(from, 0);
    bytes.writeUInt16BE(to, 2);
    bytes.writeUInt32BE(tag, 4);
    bytes.writeUInt8(chunk, HEADER_BYTES);
    bytes.writeUInt8(chunk === DATA ? WHOLE : 0, HEADER_BYTES + 1);
    bytes.writeUInt16BE(length, HEADER_BYTES + 2);
    value.copy(bytes, HEADER_BYTES + 4);
    completeSCTP(bytes);
    libc().sendto(this.#fd, bytes, MSG_DONTWAIT, socketAddress(address));
  }

  /** Undefined if nothing has arrived. Throws if the server's host has refused. */
  take(): Packet | undefined {
    const bytes = Buffer.alloc(2_048);
    const source = Buffer.alloc(28);
    const length = Number(
      recvfrom(this.#fd, bytes, bytes.length, MSG_DONTWAIT, source, [source.length]),
    );
    if (length < 0) {
      if (REFUSALS.has(-koffi.errno())) throw new Error("ECONNREFUSED");
      return undefined;
    }
    // An IPv4 socket receives the IP header too.
    const packet = bytes.subarray(this.#isIPv6 ? 0 : (bytes.readUInt8(0) & 0xf) * 4, length);
    return {
      from: addressOfBytes(this.#isIPv6 ? source.subarray(8, 24) : source.subarray(4, 8)) ?? "",
      fromPort: packet.readUInt16BE(0),
      port: packet.readUInt16BE(2),
      tag: packet.readUInt32BE(4),
      chunk: packet.readUInt8(HEADER_BYTES),
      value: packet.subarray(
        HEADER_BYTES + 4,
        HEADER_BYTES + packet.readUInt16BE(HEADER_BYTES + 2),
      ),
    };
  }
}

/** Tag, window, streams in both directions, and first number. */
function init(tag: number): Buffer {
  const value = Buffer.alloc(16);
  value.writeUInt32BE(tag, 0);
  value.writeUInt32BE(65_536, 4);
  value.writeUInt16BE(1, 8);
  value.writeUInt16BE(1, 10);
  value.writeUInt32BE(1, 12);
  return value;
}

function data(text: string): Buffer {
  const fields = Buffer.alloc(DATA_FIELDS_BYTES);
  fields.writeUInt32BE(1, 0);
  return Buffer.concat([fields, Buffer.from(text)]);
}

export function serveSCTP({ name, port }: { readonly name: string; readonly port: number }): void {
  for (const socket of [new RawSCTP(false), new RawSCTP(true)]) {
    const tags = new Map<string, number>();
    const look = () => {
      for (let packet = socket.take(); packet !== undefined; packet = socket.take()) {
        if (packet.port !== port) continue;
        const { from: address, fromPort, chunk, value } = packet;
        const client = `${address} ${fromPort}`;
        const way = { from: port, to: fromPort, address };
        if (chunk === INIT) {
          const tag = value.readUInt32BE(0);
          tags.set(client, tag);
          const cookie = Buffer.from([0, STATE_COOKIE, 0, 8, 1, 2, 3, 4]);
          socket.send(way, [tag, INIT_ACK, Buffer.concat([init(SERVER_TAG), cookie])]);
        }
        const tag = tags.get(client) ?? 0;
        if (chunk === COOKIE_ECHO) socket.send(way, [tag, COOKIE_ACK, Buffer.alloc(0)]);
        if (chunk === DATA) socket.send(way, [tag, DATA, data(`${name} ${client}\n`)]);
      }
    };
    setInterval(look, POLL_MS);
  }
}

/** Tries another address of a client, as a server does with each that the client has listed. */
export function heartbeat({ address, port, from = 0 }: Ask): void {
  const socket = new RawSCTP(address.includes(":"));
  socket.send({ from, to: port, address }, [1, HEARTBEAT, Buffer.alloc(8)]);
  socket.close();
}

/** Opens an association, reads one answer, and aborts it. */
export async function askSCTP({ address, port, from }: Ask, deadlineMs: number): Promise<string> {
  const association = new Association(address, port, from);
  try {
    return await association.open(deadlineMs);
  } finally {
    association.abort();
    association.close();
  }
}

/** Tests choose their own client ports from 40000 on. */
let lastPort = 30_000;

export class Association {
  readonly #socket: RawSCTP;
  readonly #way: { readonly from: number; readonly to: number; readonly address: string };
  readonly #tag = 1 + Math.floor(Math.random() * 0xfffffff);

  constructor(address: string, port: number, from = ++lastPort) {
    this.#socket = new RawSCTP(address.includes(":"));
    this.#socket.connect(address);
    this.#way = { from, to: port, address };
  }

  async open(deadlineMs: number): Promise<string> {
    const begin = () => this.#socket.send(this.#way, [0, INIT, init(this.#tag)]);
    begin();
    using _repeating = setInterval(begin, REPEAT_MS);
    return await this.#next(deadlineMs, ({ chunk, value }) => {
      if (chunk === INIT_ACK) {
        this.#socket.send(this.#way, [SERVER_TAG, COOKIE_ECHO, value.subarray(20, 24)]);
      }
      if (chunk === COOKIE_ACK) this.#socket.send(this.#way, [SERVER_TAG, DATA, data("?\n")]);
      if (chunk === ABORT) throw new Error("ECONNREFUSED");
      return chunk === DATA ? value.toString("utf8", DATA_FIELDS_BYTES).trim() : undefined;
    });
  }

  /** Resolves when the server's side ends the association. */
  async ended(deadlineMs: number): Promise<string> {
    return await this.#next(deadlineMs, ({ chunk }) => (chunk === ABORT ? "aborted" : undefined));
  }

  abort(): void {
    this.#socket.send(this.#way, [SERVER_TAG, ABORT, Buffer.alloc(0)]);
  }

  close(): void {
    this.#socket.close();
  }

  /** Reads packets with this association's tag until one has a result. */
  async #next(deadlineMs: number, read: (packet: Packet) => string | undefined): Promise<string> {
    const deadline = performance.now() + deadlineMs;
    while (performance.now() < deadline) {
      const packet = this.#socket.take();
      if (packet === undefined) await new Promise((resolve) => setTimeout(resolve, POLL_MS));
      else if (packet.port === this.#way.from && packet.tag === this.#tag) {
        const result = read(packet);
        if (result !== undefined) return result;
      }
    }
    throw new Error("no answer");
  }
}
