/** The server of the simulated gRPC. */
import { Duplex } from "node:stream";
import { type MethodDefinition, type ServiceDefinition, status } from "@grpc/grpc-js";
import * as net from "../net.ts";
import { TLSSocket } from "../tls.ts";
import { decode, OK, type Options, readFrames, type Status, writeFrame } from "./frames.ts";

type Failure = Partial<Status> & { readonly message?: string };
type Handler = (call: never, respond: (error: Failure | null, answer?: unknown) => void) => void;

interface Method extends MethodDefinition<unknown, unknown> {
  readonly handler: Handler;
}

export const ServerCredentials = { createInsecure: () => undefined };

function statusOf({
  code = status.UNKNOWN,
  message = "Unknown Error",
  details = message,
}: Failure) {
  return { code, details };
}

/** A call of any kind, as a stream of messages in both directions. */
class Call extends Duplex {
  /** The message of a client that sends only one. */
  request: unknown;
  cancelled = false;
  readonly method: Method;
  readonly #socket: net.Socket;
  readonly #callID: number;
  #status = OK;

  constructor(socket: net.Socket, callID: number, method: Method) {
    super({ objectMode: true });
    this.#socket = socket;
    this.#callID = callID;
    this.method = method;
    this.on("error", (error: Failure) => this.fail(error));
  }

  getPeer(): string {
    return `${this.#socket.remoteAddress}:${this.#socket.remotePort}`;
  }

  getAuthContext() {
    const socket = this.#socket;
    const isKnown = socket instanceof TLSSocket && socket.authorized;
    return isKnown ? { sslPeerCertificate: socket.getPeerCertificate() } : {};
  }

  handle(): void {
    this.method.handler(this as never, (error, answer) => {
      // A handler that has read all requests with `for await` has destroyed the stream.
      if (this.cancelled) return;
      if (error === null) this._write(answer, "", () => {});
      else this.#status = statusOf(error);
      this._final(() => {});
    });
  }

  fail(failure: Failure): void {
    this.#status = statusOf(failure);
    this.end();
  }

  /** grpc-js reports every end of a call in this way, also a regular one. */
  cancel(): void {
    if (this.cancelled) return;
    this.cancelled = true;
    this.emit("cancelled", "cancelled");
    this.destroy();
  }

  override _read(): void {}

  override _write(message: unknown, _encoding: string, done: () => void): void {
    const body = this.method.responseSerialize(message);
    writeFrame(this.#socket, { kind: "message", callID: this.#callID, body }, done);
  }

  override _final(done: () => void): void {
    const body = JSON.stringify(this.#status);
    writeFrame(this.#socket, { kind: "status", callID: this.#callID, body }, done);
    this.#socket.process.post(0, () => this.cancel());
  }
}

export class Server {
  readonly #options: Options;
  readonly #methods = new Map<string, Method>();
  readonly #sockets = new Set<net.Socket>();
  readonly #listeners: net.Server[] = [];

  constructor(options: Options = {}) {
    this.#options = options;
  }

  addService(service: ServiceDefinition, handlers: Readonly<Record<string, Handler>>): void {
    for (const [name, method] of Object.entries(service)) {
      const handler = handlers[name];
      if (handler !== undefined) this.#methods.set(method.path, { ...method, handler });
    }
  }

  /** `target` is a unix socket, as "unix:/run/csi.sock". */
  bindAsync(target: string, _credentials: unknown, done: (error: Error | null) => void): void {
    const listener = net.createServer((socket) => this.#serve(socket));
    this.#listeners.push(listener);
    listener.once("error", done).listen(target.slice("unix:".length), () => done(null));
  }

  createConnectionInjector() {
    return { injectConnection: (socket: net.Socket) => this.#serve(socket) };
  }

  forceShutdown(): void {
    for (const listener of this.#listeners) listener.close();
    for (const socket of this.#sockets) socket.destroy();
  }

  #serve(socket: net.Socket): void {
    const calls = new Map<number, Call>();
    this.#sockets.add(socket);
    socket.on("error", () => {});
    socket.once("close", () => {
      this.#sockets.delete(socket);
      for (const call of calls.values()) call.cancel();
    });
    readFrames(socket, ({ kind, callID, body }) => {
      const call = calls.get(callID);
      if (kind === "open") this.#open(socket, calls, callID, body.toString());
      else if (call === undefined || call.cancelled) return;
      else if (kind === "cancel") call.cancel();
      else if (kind === "message") this.#receive(call, body);
      else if (call.method.requestStream) call.push(null);
      else if (call.writable) call.handle();
    });
    writeFrame(socket, { kind: "ready", callID: 0 });
  }

  #open(socket: net.Socket, calls: Map<number, Call>, callID: number, path: string): void {
    const method = this.#methods.get(path);
    if (method === undefined) {
      const details = `The server does not implement the method ${path}`;
      const body = JSON.stringify({ code: status.UNIMPLEMENTED, details });
      return writeFrame(socket, { kind: "status", callID, body });
    }
    const call = new Call(socket, callID, method);
    calls.set(callID, call);
    call.once("close", () => calls.delete(callID));
    if (method.requestStream) call.handle();
  }

  #receive(call: Call, body: Buffer): void {
    const decoded = decode(body, call.method.requestDeserialize, this.#options);
    if (!("message" in decoded)) call.fail(decoded);
    else if (call.method.requestStream) call.push(decoded.message);
    else call.request = decoded.message;
  }
}
