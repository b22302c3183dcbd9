/** The client of the simulated gRPC: one connection, opened for the first call. */
import { Duplex } from "node:stream";
import { status } from "@grpc/grpc-js";
import { currentProcess } from "../../world/process.ts";
import * as net from "../net.ts";
import * as tls from "../tls.ts";
import { decode, type Frame, type Options, readFrames, type Status, writeFrame } from "./frames.ts";

/** After a failed connection, calls fail at once for this long. The time grows with each failure, as in grpc-js. */
const BACKOFF = { firstMs: 1_000, factor: 1.6, maxMs: 120_000 };

type Credentials = tls.TLSOptions | undefined;
type Serialize = (message: unknown) => Uint8Array;
type Deserialize = (bytes: Buffer) => unknown;
type Respond = (error: Error | null, response?: unknown) => void;

export const ChannelCredentials = {
  createInsecure: (): Credentials => undefined,
  createSsl: (
    ca: Buffer | null,
    _key?: Buffer | null,
    cert?: Buffer | null,
    verify?: { readonly rejectUnauthorized?: boolean },
  ): Credentials => ({
    ca: ca?.toString(),
    cert: cert?.toString(),
    rejectUnauthorized: verify?.rejectUnauthorized,
  }),
};

/** A call of any kind, as a stream of messages in both directions. */
class Call extends Duplex {
  readonly id: number;
  readonly deserialize: Deserialize;
  onOver = () => {};
  readonly #path: string;
  readonly #serialize: Serialize;
  #socket: net.Socket | undefined;
  #unsent: (() => void) | undefined;
  #isOver = false;

  constructor(id: number, path: string, serialize: Serialize, deserialize: Deserialize) {
    super({ objectMode: true });
    this.id = id;
    this.#path = path;
    this.#serialize = serialize;
    this.deserialize = deserialize;
  }

  open(socket: net.Socket): void {
    if (this.#isOver) return;
    this.#socket = socket;
    writeFrame(socket, { kind: "open", callID: this.id, body: this.#path });
    this.#unsent?.();
  }

  cancel(): void {
    this.abort({ code: status.CANCELLED, details: "Cancelled on client" });
  }

  /** Ends the call from this side. */
  abort(result: Status): void {
    if (this.#socket !== undefined) this.#send("cancel", "", () => {});
    this.finish(result);
  }

  finish(result: Status): void {
    if (this.#isOver) return;
    this.#isOver = true;
    this.onOver();
    currentProcess().post(0, () => this.emit("status", result));
  }

  receive(message: unknown): void {
    if (!this.#isOver) this.push(message);
  }

  override _read(): void {}

  override _write(message: unknown, _encoding: string, done: () => void): void {
    this.#send("message", this.#serialize(message), done);
  }

  override _final(done: () => void): void {
    this.#send("end", "", done);
  }

  #send(kind: Frame["kind"], body: Uint8Array | string, done: () => void): void {
    if (this.#isOver) done();
    else if (this.#socket === undefined) this.#unsent = () => this.#send(kind, body, done);
    else writeFrame(this.#socket, { kind, callID: this.id, body }, done);
  }
}

function errorOf({ code, details }: Status): Error {
  return Object.assign(new Error(`${code} ${status[code]}: ${details}`), { code, details });
}

export class Client {
  readonly #process = currentProcess();
  readonly #target: string;
  readonly #credentials: Credentials;
  readonly #options: Options;
  readonly #calls = new Map<number, Call>();
  #callsMade = 0;
  #socket: net.Socket | undefined;
  #isReady = false;
  #isClosed = false;
  /** The result of calls until a connection succeeds again. */
  #failure: Status | undefined;

  constructor(target: string, credentials: Credentials, options: Options) {
    this.#target = target;
    this.#credentials = credentials;
    this.#options = options;
  }

  makeUnaryRequest(
    path: string,
    serialize: Serialize,
    deserialize: Deserialize,
    request: unknown,
    _metadata: unknown,
    { deadline }: { readonly deadline: number },
    respond: Respond,
  ): Call {
    const call = this.makeClientStreamRequest(path, serialize, deserialize, undefined, respond);
    const late = this.#process.timer(deadline - Date.now(), () =>
      call.abort({ code: status.DEADLINE_EXCEEDED, details: "Deadline exceeded" }),
    );
    return call.once("status", () => late.cancel()).end(request);
  }

  makeClientStreamRequest(
    path: string,
    serialize: Serialize,
    deserialize: Deserialize,
    _metadata: unknown,
    respond: Respond,
  ): Call {
    const call = this.#call(path, serialize, deserialize);
    return call.once("status", (result: Status) =>
      result.code === status.OK ? respond(null, call.read()) : respond(errorOf(result)),
    );
  }

  makeBidiStreamRequest(path: string, serialize: Serialize, deserialize: Deserialize): Call {
    const call = this.#call(path, serialize, deserialize);
    return call.once("status", (result: Status) => {
      call.push(null);
      if (result.code !== status.OK) call.emit("error", errorOf(result));
    });
  }

  /** Calls that have reached the server continue. */
  close(): void {
    this.#isClosed = true;
    if (!this.#isReady) this.#endCalls("Channel closed before call started");
    if (!this.#isReady || this.#calls.size === 0) this.#socket?.destroy();
  }

  #call(path: string, serialize: Serialize, deserialize: Deserialize): Call {
    if (this.#isClosed) throw new Error("Channel has been shut down");
    const call = new Call(++this.#callsMade, path, serialize, deserialize);
    this.#calls.set(call.id, call);
    call.onOver = () => {
      this.#calls.delete(call.id);
      if (this.#isClosed && this.#calls.size === 0) this.#socket?.destroySoon();
    };
    if (this.#failure !== undefined) call.finish(this.#failure);
    else if (this.#socket === undefined)
      this.#connect(this.#options["grpc.initial_reconnect_backoff_ms"] ?? BACKOFF.firstMs);
    else if (this.#isReady) call.open(this.#socket);
    return call;
  }

  #connect(backoffMs: number): void {
    if (this.#isClosed) return;
    const socket = this.#dial();
    let reason = "Error: the server has closed the connection";
    this.#socket = socket;
    readFrames(socket, (frame) => this.#onFrame(socket, frame));
    socket.on("error", (error) => (reason = String(error)));
    socket.once("close", () => {
      const wasReady = this.#isReady;
      this.#socket = undefined;
      this.#isReady = false;
      if (wasReady) return this.#endCalls("Connection dropped");
      const details = `No connection established. Last error: ${reason}. Resolution note: `;
      this.#failure = { code: status.UNAVAILABLE, details };
      this.#endCalls(details);
      const maxMs = this.#options["grpc.max_reconnect_backoff_ms"] ?? BACKOFF.maxMs;
      const nextMs = Math.min(backoffMs * BACKOFF.factor, maxMs);
      this.#process.timer(backoffMs, () => this.#connect(nextMs));
    });
  }

  #dial(): net.Socket {
    const target = this.#target;
    const colon = target.lastIndexOf(":");
    const to = target.startsWith("unix:")
      ? { path: target.slice("unix:".length) }
      : { host: target.slice(0, colon), port: target.slice(colon + 1) };
    if (this.#credentials === undefined) return net.connect(to);
    const servername = this.#options["grpc.ssl_target_name_override"] ?? "";
    return tls.connect({ ...to, ...this.#credentials, servername, ALPNProtocols: ["h2"] });
  }

  #onFrame(socket: net.Socket, { kind, callID, body }: Frame): void {
    const call = this.#calls.get(callID);
    if (kind === "ready") {
      this.#isReady = true;
      this.#failure = undefined;
      for (const waiting of this.#calls.values()) waiting.open(socket);
    } else if (kind === "status") {
      call?.finish(JSON.parse(body.toString()) as Status);
    } else if (call !== undefined) {
      const decoded = decode(body, call.deserialize, this.#options);
      if ("message" in decoded) call.receive(decoded.message);
      else call.abort(decoded);
    }
  }

  #endCalls(details: string): void {
    for (const call of this.#calls.values()) call.finish({ code: status.UNAVAILABLE, details });
  }
}
