/**
 * TCP connections whose client scripts both ends. It runs in an agent. Each request is a line with a command, and may have
 * a body. Each end reports a digest of the bytes that it received.
 */
import { createHash } from "node:crypto";
import { once } from "node:events";
import { connect, createServer, type Socket } from "node:net";

/** The sizes of a request's body and of its answer's. */
export interface Exchange {
  readonly up: number;
  readonly down: number;
}

export type Ending =
  | "the client closes"
  | "the server closes"
  | "the client resets"
  | "the server resets"
  | "only the client closes"
  | "only the server closes"
  | "both stay"
  | "the client waits for an answer";

export type Turn =
  | { readonly kind: "serve"; readonly name: string; readonly port: number }
  /** The client's port identifies the connection in later turns. */
  | {
      readonly kind: "connect";
      readonly from: number;
      readonly address: string;
      readonly port: number;
    }
  /** Returns what both ends received. */
  | ({ readonly kind: "exchange"; readonly from: number } & Exchange)
  /** Returns how the client saw the end. */
  | { readonly kind: "end"; readonly from: number; readonly ending: Ending }
  /** Resets all connections of this agent. */
  | { readonly kind: "drop" };

type Command =
  | ({ readonly kind: "answer" } & Exchange)
  | { readonly kind: "close" | "reset" | "linger" | "hold" };

/** A connection that is silent for this long fails its test. */
const SILENT_MS_MAX = 60_000;
const PATTERN = "abcdefghijklmnopqrstuvw";

const clients = new Map<number, Peer>();
const sockets = new Set<Socket>();

export async function takeTurn(turn: Turn): Promise<unknown> {
  switch (turn.kind) {
    case "serve": {
      const server = createServer({ allowHalfOpen: true, noDelay: true }, (socket) => {
        serve(turn.name, new Peer(socket)).catch(() => socket.destroy());
      });
      await once(server.listen(turn.port, "::"), "listening");
      return {};
    }
    case "connect": {
      const { address: host, port, from: localPort } = turn;
      const socket = connect({ host, port, localPort, allowHalfOpen: true, noDelay: true });
      clients.set(localPort, new Peer(socket));
      await inTime(socket, once(socket, "connect"));
      return {};
    }
    case "exchange":
    case "end": {
      const peer = clients.get(turn.from);
      if (peer === undefined) throw new Error(`no connection from port ${turn.from}`);
      const done = turn.kind === "end" ? end(peer, turn.ending) : exchange(peer, turn);
      return await inTime(peer.socket, done);
    }
    case "drop":
      for (const socket of sockets) socket.resetAndDestroy();
      return {};
  }
}

async function serve(name: string, peer: Peer): Promise<void> {
  const { socket } = peer;
  const client = `${socket.remoteAddress?.replace("::ffff:", "")} ${socket.remotePort}`;
  while (await peer.hasMore()) {
    const command = JSON.parse(await peer.line()) as Command;
    if (command.kind === "answer") {
      socket.write(`${name} ${client} ${await peer.digestOf(command.up)}\n`);
      socket.write(Buffer.alloc(command.down, PATTERN));
    }
    if (command.kind === "linger") socket.write("\n");
    if (command.kind === "close") socket.end();
    if (command.kind === "reset") socket.resetAndDestroy();
    if (command.kind === "linger" || command.kind === "reset") return;
  }
  socket.end();
}

async function exchange(peer: Peer, { up, down }: Exchange): Promise<string> {
  peer.send({ kind: "answer", up, down });
  peer.socket.write(Buffer.alloc(up, PATTERN));
  return `${await peer.line()} ${await peer.digestOf(down)}`;
}

async function end(peer: Peer, ending: Ending): Promise<string> {
  const { socket } = peer;
  const seen = () =>
    peer.hasMore().then(
      (hasMore) => (hasMore ? "more data" : "closed"),
      (error: NodeJS.ErrnoException) => error.code ?? error.message,
    );
  switch (ending) {
    case "the client closes":
      socket.end();
      return await seen();
    case "the server closes":
      peer.send({ kind: "close" });
      return await seen().finally(() => socket.end());
    case "only the server closes":
      peer.send({ kind: "close" });
      return await seen();
    case "the server resets":
      peer.send({ kind: "reset" });
      return await seen();
    case "the client resets":
      socket.resetAndDestroy();
      return "nothing";
    case "only the client closes":
      peer.send({ kind: "linger" });
      // Linux repeats a FIN behind unacknowledged data early. Conntrack would count it as the server's.
      await peer.line();
      socket.end();
      return "nothing";
    case "the client waits for an answer":
      peer.send({ kind: "hold" });
      return "nothing";
    case "both stay":
      return "nothing";
  }
}

async function inTime<T>(socket: Socket, work: Promise<T>): Promise<T> {
  const deadline = setTimeout(() => socket.destroy(new Error("no answer")), SILENT_MS_MAX);
  return await work.finally(() => clearTimeout(deadline));
}

/** One end of a connection, with the bytes that it has received and not read yet. */
class Peer {
  readonly socket: Socket;
  readonly #chunks: AsyncIterator<Buffer>;
  #unread: Buffer = Buffer.alloc(0);

  constructor(socket: Socket) {
    this.socket = socket;
    this.#chunks = socket.iterator({ destroyOnReturn: false });
    sockets.add(socket);
    socket.on("error", () => {}).on("close", () => sockets.delete(socket));
  }

  send(command: Command): void {
    this.socket.write(`${JSON.stringify(command)}\n`);
  }

  /** Waits for a byte. False if the other end has closed. */
  async hasMore(): Promise<boolean> {
    if (this.#unread.length > 0) return true;
    const next = await this.#chunks.next();
    if (next.done !== true) this.#unread = next.value;
    return next.done !== true;
  }

  async line(): Promise<string> {
    let line = "";
    while (!line.endsWith("\n")) line += (await this.#take(1)).toString();
    return line.trim();
  }

  async digestOf(bytes: number): Promise<string> {
    const hash = createHash("sha256");
    for (let left = bytes; left > 0;) {
      const part = await this.#take(left);
      hash.update(part);
      left -= part.length;
    }
    return hash.digest("hex").slice(0, 12);
  }

  async #take(bytesMax: number): Promise<Buffer> {
    if (!(await this.hasMore())) throw new Error("closed too early");
    const part = this.#unread.subarray(0, bytesMax);
    this.#unread = this.#unread.subarray(part.length);
    return part;
  }
}
