/**
 * Forwards external names to the Engine's resolver in a container's namespace. That one knows the container's
 * other networks, its `--dns` options, and the host's resolvers.
 */
import type { Socket as DatagramSocket } from "node:dgram";
import type { Socket } from "node:net";
import type { Clock, Timer } from "../../../base/clock.ts";
import { UnavailableError } from "../../../base/errors.ts";
import { type Random, randomBelow } from "../../../base/random.ts";
import { messagesOf, withLength } from "./framing.ts";
import type { Transport, Upstream } from "./responder.ts";

/**
 * Pending queries of one container, as many as Docker's resolver allows. Further ones get SERVFAIL at once.
 */
export const PENDING_MAX = 1_024;
/** Minimum time between two calls of `onFull`. */
const FULL_REPEAT_MS = 60_000;
/** The Engine gives each of its three servers four seconds. Most clients have given up by then. */
const TIMEOUT_MS = 10_000;
const SWEEP_MS = 1_000;
const ID_BYTES = 2;

/** Sockets that reach only the Engine's resolver. */
export interface UpstreamSockets {
  /** Connected. */
  datagrams(): Promise<DatagramSocket>;
  stream(): Socket;
}

export interface EngineUpstreamComponents {
  readonly sockets: UpstreamSockets;
  readonly clock: Clock;
  readonly random: Random;
  /** Called when PENDING_MAX is reached, at most once a minute. */
  readonly onFull?: () => void;
}

interface Pending {
  /** The client's own query ID. */
  readonly id: number;
  readonly deadline: number;
  readonly answer: PromiseWithResolvers<Buffer>;
}

export class EngineUpstream implements Upstream {
  readonly #components: EngineUpstreamComponents;
  /** By the ID of the forwarded query. */
  readonly #pending = new Map<number, Pending>();
  #datagrams: Promise<DatagramSocket> | undefined;
  #streams = new Set<Socket>();
  #sweep: Timer | undefined;
  #closed = false;
  #fullAt = Number.NEGATIVE_INFINITY;

  constructor(components: EngineUpstreamComponents) {
    this.#components = components;
  }

  async exchange(query: Buffer, transport: Transport): Promise<Buffer> {
    if (this.#closed) throw new UnavailableError("the container has gone");
    if (this.#pending.size + this.#streams.size >= PENDING_MAX) {
      this.#noteFull();
      throw new UnavailableError("too many names are being looked up");
    }
    return transport === "udp" ? await this.#ask(query) : await this.#askByStream(query);
  }

  close(): void {
    this.#closed = true;
    this.#sweep?.cancel();
    this.#datagrams?.then((socket) => socket.close()).catch(() => {});
    for (const stream of this.#streams) stream.destroy();
    this.#failAll("the container has gone");
  }

  #noteFull(): void {
    const { clock, onFull } = this.#components;
    if (clock.monotonic() - this.#fullAt < FULL_REPEAT_MS) return;
    this.#fullAt = clock.monotonic();
    onFull?.();
  }

  async #ask(query: Buffer): Promise<Buffer> {
    const { clock } = this.#components;
    const answer = Promise.withResolvers<Buffer>();
    const passedAs = this.#freeID();
    const deadline = clock.monotonic() + TIMEOUT_MS;
    this.#pending.set(passedAs, { id: query.readUInt16BE(0), deadline, answer });
    this.#sweep ??= this.#nextSweep();
    this.#datagrams ??= this.#open();
    this.#datagrams
      .then((socket) => socket.send(withID(query, passedAs)))
      .catch((cause: unknown) => {
        this.#datagrams = undefined;
        this.#pending.delete(passedAs);
        answer.reject(new UnavailableError("the Engine's resolver cannot be asked", { cause }));
      });
    return answer.promise;
  }

  async #open(): Promise<DatagramSocket> {
    const socket = await this.#components.sockets.datagrams();
    if (this.#closed) socket.close();
    socket.on("message", (data) => {
      const passedAs = data.length < ID_BYTES ? undefined : data.readUInt16BE(0);
      const pending = passedAs === undefined ? undefined : this.#pending.get(passedAs);
      if (passedAs === undefined || pending === undefined) return;
      this.#pending.delete(passedAs);
      pending.answer.resolve(withID(data, pending.id));
    });
    // "Connection refused" means that the Engine stopped, or restarted with another port. Conntrack keeps
    // sending a known flow to the old port, so a new socket is needed.
    socket.once("error", () => {
      this.#datagrams = undefined;
      socket.close();
      this.#failAll("the Engine's resolver does not answer");
    });
    return socket;
  }

  async #askByStream(query: Buffer): Promise<Buffer> {
    const stream = this.#components.sockets.stream();
    this.#streams.add(stream);
    stream.on("error", () => {});
    stream.setTimeout(TIMEOUT_MS, () => stream.destroy());
    try {
      stream.write(withLength(query));
      for await (const answer of messagesOf(stream)) return answer;
      throw new UnavailableError("the Engine's resolver gave no answer");
    } finally {
      stream.destroy();
      this.#streams.delete(stream);
    }
  }

  #freeID(): number {
    for (;;) {
      const id = randomBelow(this.#components.random, 0x1_00_00);
      if (!this.#pending.has(id)) return id;
    }
  }

  #nextSweep(): Timer {
    const { clock } = this.#components;
    return clock.timer("keeper.dns.sweep", SWEEP_MS, () => {
      for (const [passedAs, { deadline, answer }] of this.#pending) {
        if (deadline > clock.monotonic()) break;
        this.#pending.delete(passedAs);
        answer.reject(new UnavailableError("the Engine's resolver is slow"));
      }
      this.#sweep = this.#pending.size === 0 ? undefined : this.#nextSweep();
    });
  }

  #failAll(why: string): void {
    for (const { answer } of this.#pending.values()) answer.reject(new UnavailableError(why));
    this.#pending.clear();
  }
}

function withID(message: Buffer, id: number): Buffer {
  const copy = Buffer.from(message);
  copy.writeUInt16BE(id, 0);
  return copy;
}
