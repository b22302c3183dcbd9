/** `node:net` on the simulated network: TCP and unix sockets. */
import { EventEmitter } from "node:events";
import { Duplex } from "node:stream";
import type { Timer } from "../../../../src/base/clock.ts";
import type { Host } from "../world/host.ts";
import { Pipe } from "../world/pipe.ts";
import { currentProcess, type SimProcess } from "../world/process.ts";

export { BlockList, isIP, isIPv4, isIPv6 } from "node:net";

/** A writer waits while the other process has not read this much. */
const WINDOW_BYTES = 256 * 1024;
/** The pauses after each lost SYN, as `tcp_syn_retries` has them. */
const SYN_RETRIES_MS = [1_000, 2_000, 4_000, 8_000, 16_000, 32_000, 64_000];

/** As Node.js sets them. */
const KEEP_ALIVE = { probes: 10, intervalMs: 1_000 };

/** Data, the end of the data, a reset, or a message of the TLS handshake. */
type Segment = Buffer | "FIN" | "RST" | { readonly handshake: unknown };

export interface ConnectOptions {
  readonly host?: string | undefined;
  readonly port?: number | string | undefined;
  readonly path?: string | null | undefined;
  readonly timeout?: number | undefined;
  readonly signal?: AbortSignal | undefined;
  readonly allowHalfOpen?: boolean | undefined;
}

export function systemError(syscall: string, code: string, where = ""): NodeJS.ErrnoException {
  return Object.assign(new Error(`${syscall} ${code} ${where}`.trim()), { code, syscall });
}

export class Socket extends Duplex {
  connecting = false;
  localAddress: string | undefined;
  localPort: number | undefined;
  remoteAddress: string | undefined;
  remotePort: number | undefined;
  bytesRead = 0;
  bytesWritten = 0;
  readonly process: SimProcess;
  #peer: Socket | undefined;
  #out: Pipe<Segment> | undefined;
  /** The process has closed the socket, or has ended. */
  #isClosed = false;
  #hasSentFIN = false;
  /** The write that waits for the connection or for its reader. */
  #waiting: (() => void) | undefined;
  #idle: { readonly limitMs: number; timer: Timer } | undefined;
  readonly #forgetExit: () => void;

  constructor(options: Pick<ConnectOptions, "allowHalfOpen"> = {}, process = currentProcess()) {
    super({ allowHalfOpen: options.allowHalfOpen ?? false });
    this.process = process;
    this.#forgetExit = process.onExit(() => this.#close());
  }

  connect({ host = "127.0.0.1", port, path, timeout, signal }: ConnectOptions): this {
    const { process } = this;
    this.connecting = true;
    if (timeout !== undefined) this.setTimeout(timeout);
    const abort = () => this.destroy(new DOMException("The operation was aborted", "AbortError"));
    if (signal?.aborted === true) process.post(0, abort);
    signal?.addEventListener("abort", abort, { once: true });
    this.once("close", () => signal?.removeEventListener("abort", abort));
    if (typeof path === "string") {
      this.#dial(process.host, path, path, 0);
      return this;
    }
    this.remoteAddress = host;
    this.remotePort = Number(port);
    this.localAddress = host.startsWith("127.") ? "127.0.0.1" : process.host.address;
    this.localPort = process.world.network.ephemeralPort();
    const to = process.world.network.hostAt(host, process.host);
    this.#dial(to, `tcp ${port}`, `${host}:${port}`, 0);
    return this;
  }

  #dial(to: Host | undefined, name: string, where: string, tries: number): void {
    const { process } = this;
    const { world, host } = process;
    const { network } = world;
    const fail = (code: string, afterMs: number) =>
      process.post(afterMs, () => this.destroy(systemError("connect", code, where)));
    if (this.#isClosed) return;
    const [thereMs, backMs] = to ? [network.transit(host, to), network.transit(to, host)] : [];
    if (to === undefined || thereMs === undefined || backMs === undefined) {
      const pauseMs = SYN_RETRIES_MS[tries];
      if (pauseMs === undefined) fail("ETIMEDOUT", 0);
      else world.at(pauseMs, () => this.#dial(to, name, where, tries + 1));
      return;
    }
    world.at(thereMs + backMs, () => {
      if (this.#isClosed) return;
      const server = network.boundAt(to, name);
      if (!(server instanceof Server)) return void fail("ECONNREFUSED", 0);
      const accepted = server.accept();
      accepted.remoteAddress = this.localAddress;
      accepted.remotePort = this.localPort;
      accepted.localAddress = this.remoteAddress;
      accepted.localPort = this.remotePort;
      const isReset = network.planReset(host, to);
      accepted.#join(this, isReset);
      this.#join(accepted, isReset);
      process.post(0, () => this.#onConnected());
    });
  }

  #join(peer: Socket, isReset: () => boolean): void {
    this.#peer = peer;
    this.#out = new Pipe({
      from: this.process.host,
      to: peer.process.host,
      onArrival: (segment) => {
        if (isReset()) for (const end of [this, peer]) end.#arrive("RST");
        else peer.#arrive(segment);
      },
      onTimeout: () => this.process.post(0, () => this.destroy(systemError("read", "ETIMEDOUT"))),
    });
  }

  #onConnected(): void {
    if (this.destroyed) return;
    this.connecting = false;
    this.emit("connect");
    this.#continueWriting();
  }

  /** The kernel's part of receiving. */
  #arrive(segment: Segment): void {
    if (!this.#isClosed) this.process.post(0, () => this.#read(segment));
    else if (segment !== "RST" && segment !== "FIN") this.#out?.send("RST");
  }

  #read(segment: Segment): void {
    if (this.destroyed) return;
    this.#noteActivity();
    if (segment === "RST") this.destroy(systemError("read", "ECONNRESET"));
    else if (segment === "FIN") this.#readEnd();
    else if (!Buffer.isBuffer(segment)) this.emit("handshake", segment.handshake);
    else {
      this.bytesRead += segment.length;
      const peer = this.#peer as Socket;
      if (peer.#waiting !== undefined) peer.process.post(0, () => peer.#continueWriting());
      this.push(segment);
    }
  }

  #readEnd(): void {
    this.push(null);
    // As in Node.js, a socket without unread data ends although it has no reader.
    this.read(0);
  }

  sendHandshake(handshake: unknown): void {
    if (!this.#isClosed) this.#out?.send({ handshake });
  }

  override _read(): void {}

  override _write(bytes: Buffer, _encoding: string, done: () => void): void {
    this.#whenWritable(() => {
      this.bytesWritten += bytes.length;
      this.#noteActivity();
      // The kernel copies, so the writer may use its buffer again.
      if (bytes.length > 0) this.#out?.send(Buffer.from(bytes));
      done();
    });
  }

  override _final(done: () => void): void {
    this.#whenWritable(() => {
      this.#sendFIN();
      done();
    });
  }

  #whenWritable(write: () => void): void {
    this.#waiting = write;
    this.#continueWriting();
  }

  #continueWriting(): void {
    const write = this.#waiting;
    const unread = this.bytesWritten - (this.#peer?.bytesRead ?? 0);
    if (write === undefined || this.connecting || this.#isClosed || unread > WINDOW_BYTES) return;
    this.#waiting = undefined;
    write();
  }

  override _destroy(error: Error | null, done: (error: Error | null) => void): void {
    this.#forgetExit();
    this.#idle?.timer.cancel();
    this.#close();
    // Node.js reports the close in a later phase of its loop.
    this.process.post(0, () => done(error));
  }

  #close(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    if (this.process.host.isUp) this.#sendFIN();
    else this.#out?.clear();
  }

  #sendFIN(): void {
    if (!this.#hasSentFIN) this.#out?.send("FIN");
    this.#hasSentFIN = true;
  }

  setTimeout(limitMs: number, onTimeout?: () => void): this {
    this.#idle?.timer.cancel();
    this.#idle = undefined;
    if (limitMs === 0) return this;
    if (onTimeout !== undefined) this.once("timeout", onTimeout);
    this.#idle = { limitMs, timer: this.process.timer(limitMs, () => this.emit("timeout")) };
    return this;
  }

  #noteActivity(): void {
    if (this.#idle !== undefined) this.setTimeout(this.#idle.limitMs);
  }

  /** The probes find a host that is gone, or that has lost the connection in a restart. */
  setKeepAlive(isOn: boolean, idleMs = 0): this {
    const { world, host } = this.process;
    let unanswered = 0;
    const probe = () => {
      const peer = this.#peer;
      if (this.#isClosed || peer === undefined) return;
      const other = peer.process.host;
      const isAnswered = world.network.reaches(host, other) && world.network.reaches(other, host);
      unanswered = isAnswered ? 0 : unanswered + 1;
      const isReset = isAnswered && peer.#isClosed && !peer.#hasSentFIN;
      if (!isReset && unanswered <= KEEP_ALIVE.probes)
        return void world.at(isAnswered ? idleMs : KEEP_ALIVE.intervalMs, probe);
      const error = systemError("read", isReset ? "ECONNRESET" : "ETIMEDOUT");
      this.process.post(0, () => this.destroy(error));
    };
    if (isOn && idleMs > 0) world.at(idleMs, probe);
    return this;
  }

  destroySoon(): void {
    this.end(() => this.destroy());
  }

  setNoDelay = (): this => this;
  ref = (): this => this;
  unref = (): this => this;
}

export function connect(to: ConnectOptions | string, onConnect?: () => void): Socket {
  const options = typeof to === "string" ? { path: to } : to;
  const socket = new Socket(options).connect(options);
  return onConnect === undefined ? socket : socket.once("connect", onConnect);
}

export const createConnection = connect;

export class Server extends EventEmitter {
  protected readonly process = currentProcess();
  readonly #options: Pick<ConnectOptions, "allowHalfOpen">;
  readonly #sockets = new Set<Socket>();
  #address: { address: string; port: number; family: string } | string | null = null;
  #release: (() => void) | undefined;

  constructor(options: Pick<ConnectOptions, "allowHalfOpen"> = {}) {
    super();
    this.#options = options;
  }

  get listening(): boolean {
    return this.#release !== undefined;
  }

  address() {
    return this.#address;
  }

  listen(at: ConnectOptions | string, onListening?: () => void): this {
    const { host = "0.0.0.0", port: wanted, path } = typeof at === "string" ? { path: at } : at;
    const { network } = this.process.world;
    const port = Number(wanted) || network.ephemeralPort();
    this.#address = path ?? { address: host, port, family: "IPv4" };
    this.#release = network.bind(this.process, path ?? `tcp ${port}`, this);
    if (onListening !== undefined) this.once("listening", onListening);
    const error = this.listening ? undefined : systemError("listen", "EADDRINUSE", path ?? host);
    this.process.post(0, () => (error ? this.emit("error", error) : this.emit("listening")));
    return this;
  }

  /** The kernel's part of accepting. It also works while the process is paused. */
  accept(): Socket {
    const socket = this.newSocket();
    this.#sockets.add(socket);
    socket.once("close", () => {
      this.#sockets.delete(socket);
      this.#closeIfUnused();
    });
    this.process.post(0, () =>
      this.listening ? this.emit("connection", socket) : socket.destroy(),
    );
    return socket;
  }

  protected newSocket(): Socket {
    return new Socket(this.#options, this.process);
  }

  close(onClose?: () => void): this {
    this.#release?.();
    this.#release = undefined;
    if (onClose !== undefined) this.once("close", onClose);
    this.#closeIfUnused();
    return this;
  }

  #closeIfUnused(): void {
    if (!this.listening && this.#sockets.size === 0) this.process.post(0, () => this.emit("close"));
  }

  ref = (): this => this;
  unref = (): this => this;
}

type OnConnection = (socket: Socket) => void;

export function createServer(first?: ConnectOptions | OnConnection, second?: OnConnection): Server {
  const [options, onConnection] = typeof first === "function" ? [{}, first] : [first, second];
  const server = new Server(options);
  return onConnection === undefined ? server : server.on("connection", onConnection);
}
