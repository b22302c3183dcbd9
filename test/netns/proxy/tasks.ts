/** Servers that stand for tasks. */
import { createHash } from "node:crypto";
import { once } from "node:events";
import { createServer, type IncomingMessage, type ServerResponse } from "node:http";
import {
  createServer as createHTTP2Server,
  type IncomingHttpHeaders,
  type ServerHttp2Stream,
} from "node:http2";
import type { Server, Socket } from "node:net";
import type { Duplex } from "node:stream";
import type { ProxyServer } from "../../../src/node/proxy/proxy.ts";

const PORT = 8000;
/** RFC 6455 §1.3 */
const WEBSOCKET_GUID = "258EAFA5-E914-47DA-95CA-C5AB0DC85B11";
let started = 0;

/**
 * Answers with its name. A path can ask for more: /headers, /hold, /stream, /digest, /status/N and /drop.
 * Only the tasks whose name begins with NAME have the script /only/NAME.
 */
export class Task {
  readonly name: string;
  readonly address = `127.1.${++started >> 8}.${started & 255}`;
  readonly connections = new Set<Socket>();
  /** The responses to /hold and /stream, which the test ends. */
  readonly held: ServerResponse[] = [];
  /** As "GET /path". */
  readonly requests: string[] = [];
  /** Whether it closes the connection instead of answering /drop. */
  isDropping = false;
  readonly #server: Server;

  static async start(name: string, kind: "http" | "grpc"): Promise<Task> {
    const task = new Task(name, kind);
    await once(task.#server.listen(PORT, task.address), "listening");
    return task;
  }

  private constructor(name: string, kind: "http" | "grpc") {
    this.name = name;
    this.#server =
      kind === "grpc"
        ? createHTTP2Server().on("stream", echoWithTrailers)
        : createServer({ maxHeaderSize: 65_536 }, (...exchange) => this.#answer(...exchange));
    this.#server.on("upgrade", echoFrames);
    this.#server.on("connection", (socket: Socket) => {
      this.connections.add(socket);
      socket.on("close", () => this.connections.delete(socket));
    });
  }

  server(more: Partial<ProxyServer> = {}): ProxyServer {
    return { address: this.address, port: PORT, state: "live", share: 1, ...more };
  }

  /** As a program that does not stop gracefully. */
  exit(): void {
    this.#server.close();
    for (const socket of this.connections) socket.destroy();
  }

  #answer(request: IncomingMessage, response: ServerResponse): void {
    const { method, url = "", headers, socket } = request;
    this.requests.push(`${method} ${url}`);
    if (url === "/drop" && this.isDropping) socket.destroy();
    else if (url === "/headers")
      response.end(JSON.stringify({ ...headers, peer: socket.remoteAddress }));
    else if (url === "/hold") this.held.push(response);
    else if (url === "/stream")
      this.held.push(response.setHeader("content-type", "text/event-stream"));
    else if (url.startsWith("/status/")) response.writeHead(Number(url.slice(8, 11))).end();
    else if (url.startsWith("/only/")) {
      const status = this.name.startsWith(url.split("/")[2] ?? "") ? 200 : 404;
      response.writeHead(status, { "content-type": "text/javascript" }).end(this.name);
    } else if (url === "/digest")
      request.pipe(createHash("sha256").setEncoding("hex")).pipe(response);
    else request.resume().on("end", () => response.end(this.name));
  }
}

function echoWithTrailers(stream: ServerHttp2Stream, headers: IncomingHttpHeaders): void {
  const authority = headers[":authority"];
  stream.respond({ "content-type": "application/grpc", authority }, { waitForTrailers: true });
  stream.on("wantTrailers", () => stream.sendTrailers({ "grpc-status": "0" }));
  stream.on("error", () => {}).pipe(stream);
}

/** A WebSocket that returns each short frame. */
function echoFrames({ headers }: IncomingMessage, socket: Duplex): void {
  const key = `${headers["sec-websocket-key"]}${WEBSOCKET_GUID}`;
  const accept = createHash("sha1").update(key).digest("base64");
  const lines = ["connection: upgrade", "upgrade: websocket", `sec-websocket-accept: ${accept}`];
  socket.write(`HTTP/1.1 101 Switching Protocols\r\n${lines.join("\r\n")}\r\n\r\n`);
  socket.on("error", () => {}).on("end", () => socket.end());
  socket.on("data", (frame: Buffer) => {
    const text = frame.subarray(6).map((byte, at) => byte ^ frame.readUInt8(2 + (at % 4)));
    socket.write(Buffer.from([frame.readUInt8(0), text.length, ...text]));
  });
}
