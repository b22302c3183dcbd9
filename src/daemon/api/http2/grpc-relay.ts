/** Passes one client's gRPC calls to the Engine, which has BuildKit's services at its socket from API 1.53 on. */
import {
  type ClientHttp2Session,
  type ClientHttp2Stream,
  connect,
  constants,
  type ServerHttp2Stream,
} from "node:http2";
import type { Socket } from "node:net";
import { messageOf } from "../../../base/errors.ts";
import { type Headers, headersOf, pipeRequestBody, SESSION_OPTIONS } from "./stream-parts.ts";

const GRPC_TYPE = "application/grpc";
const GRPC_UNAVAILABLE = "14";

/** The Engine has the same rule, so no such stream reaches its REST API without passing Weft's routes. */
export function isGrpc({ "content-type": type }: Headers): boolean {
  return typeof type === "string" && type.startsWith(GRPC_TYPE);
}

export class GrpcRelay {
  readonly #connect: () => Socket;
  #session: ClientHttp2Session | undefined;

  constructor(connectToEngine: () => Socket) {
    this.#connect = connectToEngine;
  }

  pass(stream: ServerHttp2Stream, headers: Headers): void {
    const gone = new AbortController();
    stream.once("close", () => gone.abort());
    const call = this.#open().request(
      { ...headers, ":scheme": "http" },
      { endStream: false, signal: gone.signal },
    );
    pipeRequestBody(stream, call);
    passAnswer(call, stream);
  }

  close(): void {
    this.#session?.destroy();
  }

  /** The client's connection outlasts a restart of the Engine. */
  #open(): ClientHttp2Session {
    if (this.#session === undefined || this.#session.closed || this.#session.destroyed) {
      const options = { ...SESSION_OPTIONS, createConnection: this.#connect };
      // Each call gets the error too.
      this.#session = connect("http://docker", options).on("error", () => {});
    }
    return this.#session;
  }
}

/** A call's status is in its trailers, or in the headers of an answer without messages. */
function passAnswer(call: ClientHttp2Stream, stream: ServerHttp2Stream): void {
  let trailers: Headers | undefined;
  let cause = "the connection has ended";
  const respond = (headers: Headers, endStream: boolean): void => {
    if (!stream.closed) stream.respond(headers, { endStream, waitForTrailers: !endStream });
  };
  call.once("response", (_headers: unknown, flags: number, raw: string[]) => {
    respond(headersOf(raw), (flags & constants.NGHTTP2_FLAG_END_STREAM) !== 0);
    call.pipe(stream);
  });
  call.once("trailers", (_headers: unknown, _flags: number, raw: string[] = []) => {
    trailers = headersOf(raw);
  });
  call.on("error", (error) => {
    cause = messageOf(error);
  });
  call.once("close", () => {
    if (stream.headersSent) stream.end();
    else respond({ "content-type": GRPC_TYPE, ...unavailable(cause) }, true);
  });
  stream.once("wantTrailers", () => stream.sendTrailers(trailers ?? unavailable(cause)));
}

function unavailable(cause: string): Headers {
  const message = `the local Docker Engine does not answer gRPC (${cause}). It has to run, with API 1.53 or later`;
  return { "grpc-status": GRPC_UNAVAILABLE, "grpc-message": encodeURI(message) };
}
