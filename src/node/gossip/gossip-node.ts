/**
 * Runs the pure protocol core: feeds it received messages and timer ticks, and performs its effects. Adds
 * encryption, TCP connections, counters, and the application's own state, which is part of each exchange.
 */
import { EventEmitter } from "node:events";
import type { Duplex } from "node:stream";
import { unreachable } from "../../base/assert.ts";
import type { Clock, Timer } from "../../base/clock.ts";
import { present } from "../../base/data/defined.ts";
import { UnavailableError } from "../../base/errors.ts";
import type { Startable } from "../../base/lifecycle.ts";
import type { Logger } from "../../base/logger.ts";
import type { Random } from "../../base/random.ts";
import type { GossipCounters, GossipProblem } from "../../shared/mesh/gossip-report.ts";
import { type Address, addressText, sameAddress } from "./address.ts";
import { InboundStreams } from "./inbound-streams.ts";
import { DecryptionError, type Keyring } from "./keyring.ts";
import { encodeMessage, type Message, type PushPull } from "./messages.ts";
import { DecodeError } from "./msgpack.ts";
import { decodePacket, encodePacket } from "./packet.ts";
import { PeerProblems } from "./peer-problems.ts";
import { encodeStream, StreamDecoder, type StreamMessage } from "./stream.ts";
import { step } from "./swim.ts";
import {
  initialState,
  isLive,
  type Member,
  type MemberChange,
  nextDeadline,
  type StatePush,
  type SwimEffect,
  type SwimEvent,
  type SwimState,
} from "./swim-state.ts";
import { TcpRetests } from "./tcp-retests.ts";
import { TIMINGS, type Timings } from "./timings.ts";
import type { Transport } from "./transport.ts";

export interface GossipNodeComponents {
  readonly transport: Transport;
  readonly clock: Clock;
  readonly random: Random;
  readonly log: Logger;
}

export interface GossipNodeInit {
  readonly node: string;
  /** The address that others use, if the transport is bound to another one. */
  readonly advertise?: Address;
  /** Earlier addresses of this member. */
  readonly formerly?: readonly Address[];
  readonly meta?: Buffer;
  readonly timings?: Timings;
  /** Without it, all messages are sent and accepted unencrypted. */
  readonly keyring?: Keyring;
  readonly application?: GossipApplication;
}

/** An application that distributes its own data by gossip. It must validate everything it receives. */
export interface GossipApplication {
  /** Receives a broadcast. Forwarding it is up to the application. */
  onAnnouncement(payload: Buffer): void;
  /** All data that this application has, for an exchange. */
  state(): Buffer;
  /** All data of another member's application. */
  onState(state: Buffer): void;
  /**
   * Receives the digest from a member's answer to a ping. It is empty when the answer came through a helper or
   * over TCP.
   */
  onDigest?(node: string, digest: Buffer): void;
  /** Answers a member's `request`. After a rejection the connection closes without an answer. */
  onRequest?(payload: Buffer): Promise<Buffer>;
}

/** The counters before the start. */
export const NO_COUNTS: Readonly<GossipCounters> = {
  packetsIn: 0,
  packetsOut: 0,
  bytesOut: 0,
  undecodable: 0,
  unsealed: 0,
  exchanges: 0,
  exchangesFailed: 0,
};

interface GossipEvents {
  change: [change: MemberChange, member: Member];
}

/** Node.js fires timers up to this much too early. */
const EARLY_MS = 2;
/** A timer stays if its deadline moves by less. Otherwise constant packets could keep it from firing. */
const SAME_DEADLINE_MS = 50;
/** A TCP connection that is not finished after this time is closed. */
const STREAM_TIMEOUT_MS = 5_000;
/** The same problem with the same address is logged at most this often. */
const REPEAT_LOG_MS = 60_000;
/**
 * Number of logged problems that are remembered. At the limit no new ones are logged, because sender addresses may be
 * forged.
 */
const PROBLEMS_LOGGED_MAX = 256;

export class GossipNode extends EventEmitter<GossipEvents> implements Startable {
  readonly #transport: Transport;
  readonly #clock: Clock;
  readonly #random: Random;
  readonly #log: Logger;
  readonly #init: GossipNodeInit;
  readonly #application: GossipApplication | undefined;
  readonly #stopping = new AbortController();
  readonly #inbound = new InboundStreams();
  readonly #peerProblems = new PeerProblems();
  readonly #retests: TcpRetests;
  readonly #problemsLogged = new Map<string, number>();
  readonly counters: GossipCounters = { ...NO_COUNTS };
  #state: SwimState | undefined;
  #addresses: ReadonlyMap<string, Address> = new Map();
  /** `at`: when it fires. */
  #timer: { readonly at: number; readonly timer: Timer } | undefined;
  #onLeft: (() => void) | undefined;

  constructor(components: GossipNodeComponents, init: GossipNodeInit) {
    super();
    this.#transport = components.transport;
    this.#clock = components.clock;
    this.#random = components.random;
    this.#log = components.log.child("gossip");
    this.#init = init;
    this.#application = init.application;
    this.#retests = new TcpRetests({
      clock: this.#clock,
      members: () => this.members(),
      answers: (node) => this.answers(node),
      onOpen: (host) => this.#peerProblems.noteExchange(host, true),
    });
  }

  /** The address that other members use. */
  get address(): Address {
    return this.#init.advertise ?? this.#transport.address;
  }

  get keyring(): Keyring | undefined {
    return this.#init.keyring;
  }

  /** All known members, this one included. Empty before `start`. */
  members(): readonly Member[] {
    return this.#state === undefined ? [] : [...this.#state.members.values()];
  }

  member(node: string): Member | undefined {
    return this.#state?.members.get(node);
  }

  /** Current network problems between this member and others. */
  peerProblems(): readonly GossipProblem[] {
    // Any machine can send packets that no key decrypts. All other kinds need the key.
    const isNode = (host: string) =>
      [...this.#addresses.values()].some((each) => each.host === host);
    return this.#observed().filter(({ kind, host }) => kind !== "key" || isNode(host));
  }

  /** Hosts whose packets no key decrypts, also those outside the cluster. */
  undecryptableHosts(): readonly string[] {
    return this.#observed().flatMap(({ kind, host }) => (kind === "key" ? [host] : []));
  }

  #observed(): readonly GossipProblem[] {
    // A suspected member keeps its problems. Only its death ends them.
    const isThere = (host: string) => this.#isAt(host, isLive);
    return this.#peerProblems.list(this.#clock.monotonic(), isThere);
  }

  async start(): Promise<void> {
    await this.#transport.start({
      onPacket: (from, bytes) => this.#onPacket(from, bytes),
      onStream: (from, stream) => this.#onStream(from, stream),
      onError: (error) => this.#logProblem("the gossip socket failed", "", error),
    });
    const { node, meta = Buffer.alloc(0), timings = TIMINGS, formerly = [] } = this.#init;
    const init = { node, meta, timings, formerly, address: this.address };
    this.#state = initialState(init, this.#clock.monotonic(), this.#random);
    this.#setTimer();
  }

  /** Stops without notice, so the others find this member dead. Call `leave` first to avoid that. */
  async stop(): Promise<void> {
    this.#stopping.abort();
    this.#retests.stop();
    this.#timer?.timer.cancel();
    this.#onLeft?.();
    await this.#transport.stop();
  }

  /**
   * Joins the cluster through any of these addresses. They are remembered, and tried again while no member has
   * them.
   */
  join(seeds: readonly Address[]): void {
    const here = addressText(this.address);
    const others = seeds.filter((seed) => addressText(seed) !== here);
    this.#step({ kind: "join", seeds: others });
  }

  /**
   * Updates the members' addresses from a reliable source, such as the managers. Known members that moved are
   * contacted at the new address. While no member is known, some of the addresses are contacted.
   */
  updateAddresses(addresses: ReadonlyMap<string, Address>): void {
    let hasChanged = false;
    for (const [node, address] of addresses) {
      const before = this.#addresses.get(node);
      if (before !== undefined && sameAddress(before, address)) continue;
      hasChanged = true;
      if (before !== undefined) this.#step({ kind: "moved", node, address });
    }
    this.#addresses = addresses;
    if (hasChanged) this.#step({ kind: "seeds", seeds: [...addresses.values()] });
  }

  /** Sets the digest that is sent with each answer to a ping. */
  setDigest(digest: Buffer): void {
    this.#step({ kind: "digest", digest });
  }

  /** Starts a full exchange with this member. */
  exchange(node: string): void {
    this.#step({ kind: "exchange", node });
  }

  /** Announces that this member leaves. Resolves when that has been sent, or after `leaveTimeoutMs`. */
  async leave(): Promise<void> {
    if (this.#state?.phase !== "member") return;
    await new Promise<void>((resolve) => {
      this.#onLeft = resolve;
      this.#step({ kind: "leave" });
    });
  }

  /** Sends data to all members. Replaces data with the same key that is still waiting. */
  broadcast(key: string, payload: Buffer): void {
    this.#step({ kind: "broadcast", key, payload });
  }

  /** Sends data to one member over TCP, and returns the answer of its application. Needs a key on both sides. */
  async request(node: string, payload: Buffer): Promise<Buffer> {
    const member = this.member(node);
    if (member === undefined || !isLive(member))
      throw new UnavailableError(`node ${node} does not answer gossip`);
    const answer = await this.#ask(member.address, { kind: "user", payload });
    if (answer.kind !== "user") throw new DecodeError(`unexpected answer of type ${answer.kind}`);
    return answer.payload;
  }

  /** Whether the member answers a ping over TCP. The result does not change its state. Never rejects. */
  async answers(node: string): Promise<boolean> {
    const member = this.member(node);
    if (member === undefined) return false;
    const ping = { kind: "ping", sequence: 0, node } as const;
    const answer = await this.#ask(member.address, ping).catch(() => undefined);
    return answer?.kind === "ack";
  }

  #isAlive(host: string): boolean {
    return this.#isAt(host, ({ state }) => state === "alive");
  }

  /** Whether a member that satisfies `isSuch` has this address. */
  #isAt(host: string, isSuch: (member: Member) => boolean): boolean {
    for (const member of this.#state?.members.values() ?? []) {
      if (member.address.host === host && isSuch(member)) return true;
    }
    return false;
  }

  #step(event: SwimEvent): void {
    if (this.#state === undefined || this.#stopping.signal.aborted) return;
    const result = step(this.#state, event, this.#clock.monotonic(), this.#random);
    this.#state = result.state;
    for (const effect of result.effects) this.#perform(effect);
    this.#setTimer();
  }

  /** Sets the timer for the next deadline. Most packets postpone it, and a new timer costs less than waking up too early. */
  #setTimer(): void {
    if (this.#state === undefined || this.#stopping.signal.aborted) return;
    const now = this.#clock.monotonic();
    const at = nextDeadline(this.#state, now);
    const laterMs = at - (this.#timer?.at ?? Number.NEGATIVE_INFINITY);
    if (at === Number.POSITIVE_INFINITY || (laterMs >= 0 && laterMs < SAME_DEADLINE_MS)) return;
    this.#timer?.timer.cancel();
    const delayMs = Math.max(0, Math.ceil(at - now) + EARLY_MS);
    const timer = this.#clock.timer("gossip", delayMs, () => this.#wake());
    this.#timer = { at, timer };
  }

  #wake(): void {
    this.#timer = undefined;
    if (this.#state === undefined) return;
    const now = this.#clock.monotonic();
    if (nextDeadline(this.#state, now) > now) this.#setTimer();
    else this.#step({ kind: "tick" });
  }

  #perform(effect: SwimEffect): void {
    switch (effect.kind) {
      case "packet":
        return this.#sendPacket(effect.to, effect.messages, effect.crc);
      case "pushPull":
        void this.#exchange(effect.to, effect.push);
        return;
      case "streamPing":
        void this.#streamPing(effect.to, effect.sequence, effect.node);
        return;
      case "reply":
        return this.#reply(effect.stream, effect.message);
      case "change": {
        const { change, member } = effect;
        const fields = { node: member.node, address: addressText(member.address) };
        // Suspicions come and go on a busy host, so only their outcome is worth an info line.
        if (change === "suspected" || change === "recovered")
          this.#log.debug(`member ${change}`, fields);
        else this.#log.info(`member ${change}`, fields);
        if (change !== "suspected" && change !== "recovered") {
          this.#peerProblems.forget(member.address.host);
        }
        this.emit("change", change, member);
        if (change === "failed") this.#followMove(member);
        return;
      }
      case "user":
        return this.#application?.onAnnouncement(effect.payload);
      case "digest":
        return this.#application?.onDigest?.(effect.node, effect.digest);
      case "conflict": {
        const { member, other } = effect;
        return this.#peerProblems.noteConflict(member.node, other.host, this.#clock.monotonic());
      }
      case "refused":
        return this.#logProblem("the member limit is reached", effect.node);
      case "left":
        return this.#onLeft?.();
      default:
        return unreachable(effect);
    }
  }

  /**
   * A member that has moved may announce its new address before it is dead at the old one, and is then ignored. It has to
   * receive its death at the new address, so that it refutes it.
   */
  #followMove({ node, address }: Member): void {
    const host = this.#peerProblems.newHostOf(node, this.#clock.monotonic());
    if (host !== undefined) this.#step({ kind: "moved", node, address: { ...address, host } });
  }

  #sendPacket(to: Address, messages: readonly Message[], crc: boolean): void {
    const bytes = encodePacket(messages.map(encodeMessage), { keyring: this.keyring, crc });
    this.counters.packetsOut++;
    this.counters.bytesOut += bytes.length;
    this.#transport.send(to, bytes);
  }

  #onPacket(from: Address, bytes: Buffer): void {
    this.counters.packetsIn++;
    try {
      const { messages, errors } = decodePacket(bytes, this.keyring);
      this.#peerProblems.notePacket(from.host);
      for (const error of errors) this.#undecodable(from, error);
      this.#step({ kind: "packet", from, messages });
    } catch (error) {
      this.#undecodable(from, error);
    }
  }

  /** Counts and drops what cannot be decoded. Any other error is a bug of this program. */
  #undecodable(from: Address, error: unknown): void {
    if (!(error instanceof DecodeError)) throw error;
    if (error instanceof DecryptionError) {
      this.counters.unsealed++;
      this.#peerProblems.noteUnsealed(from.host, this.#clock.monotonic());
    } else this.counters.undecodable++;
    this.#logProblem("dropped gossip that cannot be decoded", from.host, error);
  }

  // --- streams -------------------------------------------------------------

  #onStream(from: Address, stream: Duplex): void {
    const id = this.#inbound.add(from.host, stream);
    if (id === undefined) return;
    const deadline = this.#clock.timer("gossip stream", STREAM_TIMEOUT_MS, () => stream.destroy());
    stream.on("close", () => deadline.cancel());
    this.#receive(stream, (bytes) => this.#inbound.hold(id, bytes))
      .then((message) => this.#serve(id, from, message))
      .catch((error: unknown) => {
        stream.destroy();
        if (error instanceof DecodeError) this.#undecodable(from, error);
      });
  }

  async #serve(stream: number, from: Address, message: StreamMessage): Promise<void> {
    if (message.kind === "ping") {
      this.#step({ kind: "streamPing", stream, sequence: message.sequence, node: message.node });
    } else if (message.kind === "pushPull") {
      this.#application?.onState(message.user);
      this.#step({ kind: "pushPull", stream, from, members: message.members });
    } else if (message.kind === "user" && this.#application?.onRequest !== undefined) {
      const payload = await this.#application.onRequest(message.payload);
      this.#reply(stream, { kind: "user", payload });
    } else this.#inbound.get(stream)?.destroy();
  }

  #reply(stream: number, message: StatePush | Message): void {
    const encoded = encodeStream(this.#withUserState(message), this.keyring);
    this.#inbound.get(stream)?.end(encoded);
  }

  async #exchange(to: Address, push: StatePush): Promise<void> {
    try {
      const answer = await this.#ask(to, this.#withUserState(push));
      if (answer.kind === "error") throw new DecodeError(`the answer is an error: ${answer.text}`);
      if (answer.kind !== "pushPull")
        throw new DecodeError(`unexpected answer of type ${answer.kind}`);
      this.counters.exchanges++;
      this.#peerProblems.noteExchange(to.host, true);
      this.#application?.onState(answer.user);
      this.#step({ kind: "pushPull", from: to, members: answer.members });
    } catch (error) {
      if (this.#stopping.signal.aborted) return;
      this.counters.exchangesFailed++;
      // Unknown and dead members are tried again and again, so their failures are not worth a warning.
      if (!this.#isAlive(to.host)) {
        this.#log.debug("gossip exchange failed", { place: addressText(to), error });
        return;
      }
      this.#peerProblems.noteExchange(to.host, false);
      this.#retests.add(to.host);
      this.#logProblem("an exchange of gossip has failed", addressText(to), error);
    }
  }

  async #streamPing(to: Address, sequence: number, node: string): Promise<void> {
    try {
      const answer = await this.#ask(to, { kind: "ping", sequence, node });
      if (answer.kind !== "ack" || answer.sequence !== sequence) return;
      this.#answeredByStream(to, sequence);
      this.#step({ kind: "streamAck", sequence });
    } catch {
      // A missing answer is a valid result of a probe.
    }
  }

  /** A member that answers over TCP only has a blocked UDP port. */
  #answeredByStream(from: Address, sequence: number): void {
    if (this.#state?.probe?.sequence !== sequence) return; // the UDP answer only came late
    this.#peerProblems.noteStreamAnswer(from.host);
  }

  /** Sends one request over a new connection and returns the answer. */
  async #ask(to: Address, message: StreamMessage): Promise<StreamMessage> {
    const over = new AbortController();
    const deadline = this.#clock.timer("gossip ask", STREAM_TIMEOUT_MS, () => over.abort());
    const signal = AbortSignal.any([over.signal, this.#stopping.signal]);
    try {
      const stream = await this.#transport.dial(to, signal);
      signal.addEventListener("abort", () => stream.destroy(), { once: true });
      stream.write(encodeStream(message, this.keyring));
      return await this.#receive(stream);
    } finally {
      deadline.cancel();
      // Closes the connection. Node.js would keep it for as long as its signal may abort.
      over.abort();
    }
  }

  /** `onPart` receives the number of new bytes while the message is incomplete. */
  #receive(stream: Duplex, onPart?: (bytes: number) => void): Promise<StreamMessage> {
    const decoder = new StreamDecoder(this.keyring);
    return new Promise((resolve, reject) => {
      stream.on("data", (chunk: Buffer) => {
        try {
          const message = decoder.push(chunk);
          if (message === undefined) return onPart?.(chunk.length);
          stream.removeAllListeners("data");
          resolve(message);
        } catch (error) {
          reject(error as Error);
        }
      });
      stream.on("end", () => reject(new DecodeError("the connection ended within a message")));
      stream.on("close", () => reject(new DecodeError("the connection was closed")));
      stream.on("error", reject);
    });
  }

  #withUserState(message: StatePush | Message): PushPull | Message {
    if (message.kind !== "pushPull") return message;
    return { ...message, user: this.#application?.state() ?? Buffer.alloc(0) };
  }

  /** Logs a problem, unless the same one with the same address was logged recently. */
  #logProblem(message: string, place: string, error?: unknown): void {
    const key = `${message} ${place}`;
    const now = this.#clock.monotonic();
    if (now - (this.#problemsLogged.get(key) ?? Number.NEGATIVE_INFINITY) < REPEAT_LOG_MS) return;
    for (const [known, at] of this.#problemsLogged) {
      if (this.#problemsLogged.size < PROBLEMS_LOGGED_MAX || now - at < REPEAT_LOG_MS) break;
      this.#problemsLogged.delete(known);
    }
    if (this.#problemsLogged.size >= PROBLEMS_LOGGED_MAX) return;
    this.#problemsLogged.delete(key);
    this.#problemsLogged.set(key, now);
    const reason = error === undefined ? {} : { reason: error };
    this.#log.warn(message, { ...present({ place }), ...reason });
  }
}
