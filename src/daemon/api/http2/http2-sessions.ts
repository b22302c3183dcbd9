/** The API's clients with HTTP/2. Other nodes and the discovery socket have only HTTP/1, which keeps them from the Engine. */
import type { Server } from "node:http";
import {
  performServerHandshake,
  type ServerHttp2Session,
  type ServerHttp2Stream,
} from "node:http2";
import type { Socket } from "node:net";
import type { Duplex } from "node:stream";
import { messageOf } from "../../../base/errors.ts";
import type { Logger } from "../../../base/logger.ts";
import { setClientSocket } from "../request/client-socket.ts";
import { answerAsHttp1 } from "./as-http1.ts";
import { GrpcRelay, isGrpc } from "./grpc-relay.ts";
import { divertHttp2 } from "./protocol-choice.ts";
import { type Headers, headersOf, SESSION_OPTIONS } from "./stream-parts.ts";

export interface Http2SessionsInit {
  readonly connectToEngine: () => Socket;
  /** Gets a connection for each request, which counts towards the API's limit. */
  readonly count: (connection: Duplex) => void;
  readonly log: Logger;
}

export class Http2Sessions {
  readonly #init: Http2SessionsInit;
  readonly #sessions = new Set<ServerHttp2Session>();

  constructor(init: Http2SessionsInit) {
    this.#init = init;
  }

  /** The new server gets the requests of both protocols. It emits `grpc` for each call that goes to the Engine. */
  acceptAt(server: Server): Server {
    const serveHttp1 = divertHttp2(server, (socket) => {
      const relay = new GrpcRelay(this.#init.connectToEngine);
      socket.once("close", () => relay.close());
      const serve = (connection: Duplex): void => {
        setClientSocket(connection, socket);
        this.#init.count(connection);
        serveHttp1(connection);
      };
      this.#open(socket, (stream, headers) => {
        if (!isGrpc(headers)) return answerAsHttp1(stream, headers, serve);
        server.emit("grpc", { socket, method: headers[":method"], url: headers[":path"] });
        relay.pass(stream, headers);
      });
    });
    return server;
  }

  /** Accepts no further stream. Each connection closes after its last answer. */
  close(): void {
    for (const session of this.#sessions) session.close();
  }

  #open(socket: Socket, answer: (stream: ServerHttp2Stream, headers: Headers) => void): void {
    const onError = (error: Error): void => this.#init.log.debug("HTTP/2 has failed", { error });
    // A session notices that its client has left only when the socket closes.
    socket.allowHalfOpen = false;
    const session = performServerHandshake(socket, SESSION_OPTIONS).on("error", onError);
    this.#sessions.add(session);
    session.once("close", () => this.#sessions.delete(session));
    session.on(
      "stream",
      (stream: ServerHttp2Stream, _headers: unknown, _flags: number, raw: string[]) => {
        // A reset stream would stay open until its data is read.
        stream.on("error", onError).once("aborted", () => process.nextTick(() => stream.destroy()));
        try {
          answer(stream, headersOf(raw));
        } catch (cause) {
          // Node.js refuses to send some headers that it has accepted.
          stream.destroy(new Error(messageOf(cause), { cause }));
        }
      },
    );
  }
}
