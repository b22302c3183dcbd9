/**
 * Executes a test's commands inside a namespace: servers, requests, reserved ports, open connections and load. It reads
 * one command per line from stdin, and writes one answer per line with the command's ID.
 */
import { createSocket } from "node:dgram";
import { once } from "node:events";
import { flushCompileCache } from "node:module";
import { connect, createServer, type Socket } from "node:net";
import { createInterface } from "node:readline";
import type { Turn } from "../fast-path/conversations.ts";
import type { Association } from "./sctp.ts";
import type { StreamCall } from "./streams.ts";

export interface Ask {
  readonly protocol: "tcp" | "udp" | "sctp";
  readonly address: string;
  readonly port: number;
  /** The client's own port. Any port when absent. */
  readonly from?: number;
  /** The client's own address. The kernel chooses it when absent. */
  readonly source?: string;
  /** The length of a datagram. */
  readonly bytes?: number;
  /** Timeout in milliseconds. */
  readonly deadlineMs?: number;
}

export type AgentCall =
  | ({ readonly call: "ask" } & Ask)
  /** Answers each line or datagram with the name and the client's address and port. */
  | { readonly call: "serve"; readonly name: string; readonly port: number }
  /** The same for SCTP. */
  | { readonly call: "serveSCTP"; readonly name: string; readonly port: number }
  | ({ readonly call: "heartbeat" } & Ask)
  /** Opens an SCTP association that stays open. */
  | ({ readonly call: "associate"; readonly name: string } & Ask)
  /** Waits until the server's side aborts it. */
  | { readonly call: "aborted"; readonly name: string }
  /** Answers after the client has closed its side, and after `answerLate`. */
  | { readonly call: "serveLate"; readonly port: number }
  | { readonly call: "answerLate" }
  /** Resets all connections that this process serves. */
  | { readonly call: "resetServed" }
  /** Closes the connections that this server has. */
  | { readonly call: "closeServed" }
  /** Holds the answer to each datagram back until `answerHeld`. */
  | { readonly call: "serveHeld"; readonly name: string; readonly port: number }
  /** Sends the held answers as soon as there are this many. */
  | { readonly call: "answerHeld"; readonly datagrams: number }
  /** Sends two datagrams from one port, the second after `sayAgain`, and reads both answers. */
  | ({ readonly call: "askTwice"; readonly name: string } & Ask)
  | { readonly call: "sayAgain"; readonly name: string }
  /** Closes the client's side of a connection and reads the server's last data. */
  | ({ readonly call: "halfClose" } & Ask)
  /** Dual-stack listeners without answers, like the keeper's. */
  | { readonly call: "hold"; readonly ports: readonly string[] }
  | ({ readonly call: "open"; readonly name: string } & Ask)
  | { readonly call: "say" | "reset"; readonly name: string }
  /** Waits for the end of an idle connection. Returns the error's code, or "closed". */
  | { readonly call: "ended"; readonly name: string }
  /** Sends this many bytes and reads as many back. */
  | ({ readonly call: "echo"; readonly bytes: number } & Ask)
  /** Sends a router advertisement with this lifetime. 0 ends it. */
  | { readonly call: "advertise"; readonly lifetimeS: number }
  /** A step of a connection whose client scripts both ends. */
  | { readonly call: "turn"; readonly turn: Turn }
  /** Makes two tun links that lead to each other. */
  | { readonly call: "joinTuns"; readonly links: readonly [string, string] }
  | ({ readonly call: "streams" } & StreamCall)
  /** The number of served datagrams. */
  | { readonly call: "served" }
  /** Sends datagrams from an unconnected socket, without waiting for answers. Returns the errors' codes. */
  | ({ readonly call: "send"; readonly times: number } & Ask)
  | ({ readonly call: "load" } & Ask)
  /** Resolves when the load has made this many more requests. */
  | { readonly call: "moreLoad"; readonly requests: number }
  | { readonly call: "endLoad" };

/** For questions that are answered. A test that expects silence gives a shorter time. */
const DEFAULT_DEADLINE_MS = 20_000;
/** Timeout for an answer on an open connection. TCP repeats a request ever more slowly during a test's damage. */
const KEPT_MS_MAX = 60_000;
/** Timeout for a connection that should end by itself. */
const ENDED_MS_MAX = 20_000;
/** First byte of a payload that is returned whole. */
const ECHO = 0x21;
const held: (() => void)[] = [];
let arrived = Promise.withResolvers<void>();
/** Sends the second datagram, by the name of the flow. */
const twice = new Map<string, () => void>();
const kept = new Map<string, Socket>();
const associations = new Map<string, Association>();
const halfClosed: Socket[] = [];
const echoing = new WeakSet<Socket>();
const serving = new Set<Socket>();
let served = 0;
let load: ReturnType<typeof startLoad> | undefined;

// Node.js writes its cache of compiled code at the exit, and tests kill this process.
flushCompileCache();

for await (const line of createInterface({ input: process.stdin })) {
  const { id, ...request } = JSON.parse(line) as AgentCall & { id: number };
  void perform(request as AgentCall).then(
    (result) => reply({ id, result }),
    (error: NodeJS.ErrnoException) => reply({ id, error: error.code ?? error.message }),
  );
}
process.exit(0);

function reply(answer: unknown): void {
  process.stdout.write(`${JSON.stringify(answer)}\n`);
}

async function perform(request: AgentCall): Promise<unknown> {
  switch (request.call) {
    case "ask":
      if (request.protocol === "sctp")
        return (await import("./sctp.ts")).askSCTP(
          request,
          request.deadlineMs ?? DEFAULT_DEADLINE_MS,
        );
      return request.protocol === "tcp" ? await askTCP(request) : await askUDP(request);
    case "serve":
      return await Promise.all([serveTCP(request), serveUDP(request)]);
    case "serveSCTP":
      return (await import("./sctp.ts")).serveSCTP(request);
    case "heartbeat":
      return (await import("./sctp.ts")).heartbeat(request);
    case "associate": {
      const { Association } = await import("./sctp.ts");
      const association = new Association(request.address, request.port, request.from);
      associations.set(request.name, association);
      return await association.open(request.deadlineMs ?? DEFAULT_DEADLINE_MS);
    }
    case "aborted":
      return await associations.get(request.name)?.ended(ENDED_MS_MAX);
    case "serveLate":
      return await serveLate(request.port);
    case "answerLate":
      while (halfClosed.length === 0) await arrived.promise;
      for (const socket of halfClosed.splice(0)) socket.end("late\n");
      return {};
    case "resetServed":
      for (const socket of serving) socket.resetAndDestroy();
      return {};
    case "closeServed":
      for (const socket of serving) socket.end();
      return {};
    case "serveHeld":
      return await serveHeld(request);
    case "answerHeld":
      return await answerHeld(request.datagrams);
    case "askTwice":
      return await askTwice(request);
    case "sayAgain":
      return await sayAgain(request.name);
    case "halfClose":
      return await halfClose(request);
    case "hold":
      return await Promise.all(request.ports.map(hold));
    case "open":
      kept.set(request.name, await open(request));
      return await say(request.name);
    case "reset":
      kept.get(request.name)?.resetAndDestroy();
      return {};
    case "say":
      return await say(request.name);
    case "ended":
      return await ended(request.name);
    case "echo":
      return await echo(request);
    case "advertise":
      // Loaded on demand, because it takes long.
      return (await import("./router.ts")).advertise("eth0", request.lifetimeS);
    case "turn":
      return await (await import("../fast-path/conversations.ts")).takeTurn(request.turn);
    case "joinTuns":
      return (await import("../fast-path/tun.ts")).joinTuns(...request.links);
    case "streams":
      return await (await import("./streams.ts")).perform(request);
    case "served":
      return served;
    case "send":
      return await send(request);
    case "load":
      load = startLoad(request, await open(request));
      return {};
    case "moreLoad":
      return await load?.more(request.requests);
    case "endLoad":
      if (load === undefined) throw new Error("no load");
      return await load.stop();
  }
}

function open(ask: Ask): Promise<Socket> {
  return new Promise((resolve, reject) => {
    const local = ask.from === undefined ? {} : { localPort: ask.from };
    const source = ask.source === undefined ? {} : { localAddress: ask.source };
    const socket = connect({ host: ask.address, port: ask.port, ...local, ...source });
    socket.setTimeout(ask.deadlineMs ?? DEFAULT_DEADLINE_MS, () =>
      socket.destroy(new Error("no answer")),
    );
    socket.once("error", reject);
    socket.once("connect", () => resolve(socket));
  });
}

async function exchange(socket: Socket): Promise<string> {
  if (socket.destroyed) throw new Error("the connection has ended");
  const answer = once(socket, "data");
  socket.write("?\n");
  const [data] = (await answer) as [Buffer];
  return data.toString().trim();
}

async function askTCP(ask: Ask): Promise<string> {
  const socket = await open(ask);
  try {
    return await exchange(socket);
  } finally {
    // A reset leaves no TIME_WAIT state, so that a test can use the port again.
    socket.on("error", () => {});
    socket.resetAndDestroy();
  }
}

async function say(name: string): Promise<string> {
  const socket = kept.get(name);
  if (socket === undefined) throw new Error(`no connection ${name}`);
  socket.setTimeout(KEPT_MS_MAX);
  // An idle connection has no timeout. Its FIN would arrive in the middle of a later test.
  return await exchange(socket).finally(() => socket.setTimeout(0));
}

function ended(name: string): Promise<string> {
  const socket = kept.get(name);
  if (socket === undefined) throw new Error(`no connection ${name}`);
  // It may have ended already.
  const end = () => (socket.errored as NodeJS.ErrnoException | null)?.code ?? "closed";
  if (socket.closed) return Promise.resolve(end());
  return new Promise((resolve) => {
    socket.setTimeout(ENDED_MS_MAX, () => resolve("still open"));
    socket.once("error", () => {});
    socket.once("close", () => resolve(end()));
    socket.resume();
  });
}

function askUDP(ask: Ask): Promise<string> {
  return new Promise((resolve, reject) => {
    const socket = createSocket(ask.address.includes(":") ? "udp6" : "udp4");
    const deadline = setTimeout(
      () => finish(new Error("no answer")),
      ask.deadlineMs ?? DEFAULT_DEADLINE_MS,
    );
    function finish(outcome: Error | string): void {
      clearTimeout(deadline);
      socket.close();
      if (typeof outcome === "string") resolve(outcome);
      else reject(outcome);
    }
    socket.once("error", finish);
    socket.once("message", (data) => finish(data.toString().trim()));
    // Connected, so that "port unreachable" causes an error.
    socket.bind(ask.from ?? 0, ask.source, () =>
      socket.connect(ask.port, ask.address, () => socket.send("?\n".padEnd(ask.bytes ?? 0))),
    );
  });
}

function isEcho(socket: Socket, data: Buffer): boolean {
  if (data[0] === ECHO) echoing.add(socket);
  return echoing.has(socket);
}

async function echo(ask: Ask & { bytes: number }): Promise<number> {
  const socket = await open(ask);
  return await new Promise((resolve, reject) => {
    let received = 0;
    socket.on("error", reject);
    socket.on("data", (data) => {
      received += data.length;
      if (received < ask.bytes) return;
      socket.destroy();
      resolve(received);
    });
    socket.write(Buffer.alloc(ask.bytes, ECHO));
  });
}

async function send(ask: Ask & { times: number }): Promise<readonly unknown[]> {
  const socket = createSocket(ask.address.includes(":") ? "udp6" : "udp4");
  if (ask.from !== undefined) socket.bind(ask.from);
  const errors = new Set<unknown>();
  for (let sent = 0; sent < ask.times; sent++) {
    const error = await new Promise<NodeJS.ErrnoException | null>((resolve) =>
      socket.send("?\n", ask.port, ask.address, resolve),
    );
    if (error !== null) errors.add(error.code);
  }
  await once(socket.close(), "close");
  return [...errors];
}

function serveTCP({ name, port }: { name: string; port: number }): Promise<void> {
  const server = createServer((socket) => {
    socket.on("error", () => {}).on("close", () => serving.delete(socket));
    serving.add(socket);
    const address = socket.remoteAddress?.replace("::ffff:", "");
    const who = `${name} ${address} ${socket.remotePort}\n`;
    socket.on("data", (data: Buffer) => void socket.write(isEcho(socket, data) ? data : who));
  });
  return new Promise((resolve, reject) => {
    server.once("error", reject);
    server.listen(port, "::", 128, resolve);
  });
}

function serveLate(port: number): Promise<void> {
  const server = createServer({ allowHalfOpen: true }, (socket) => {
    socket.on("error", () => {});
    socket.on("end", () => {
      halfClosed.push(socket);
      noteArrival();
    });
    socket.resume();
  });
  return new Promise((resolve, reject) => {
    server.once("error", reject);
    server.listen(port, "0.0.0.0", resolve);
  });
}

async function halfClose(ask: Ask): Promise<string> {
  const socket = await open(ask);
  socket.setTimeout(0);
  const answer = once(socket, "data");
  socket.end("?\n");
  const [data] = (await answer) as [Buffer];
  return data.toString().trim();
}

async function serveUDP(task: { name: string; port: number }): Promise<void> {
  await serveUDPOf("udp4", task);
  await serveUDPOf("udp6", task);
}

function serveUDPOf(
  type: "udp4" | "udp6",
  { name, port }: { name: string; port: number },
): Promise<void> {
  const socket = createSocket({ type, ipv6Only: type === "udp6" });
  socket.on("message", (_, from) => {
    served++;
    socket.send(`${name} ${from.address} ${from.port}\n`, from.port, from.address);
  });
  return new Promise((resolve, reject) => {
    socket.once("error", reject);
    socket.bind(port, resolve);
  });
}

async function serveHeld(task: { name: string; port: number }): Promise<void> {
  await serveHeldOf("udp4", task);
  await serveHeldOf("udp6", task);
}

function serveHeldOf(
  type: "udp4" | "udp6",
  { name, port }: { name: string; port: number },
): Promise<void> {
  const socket = createSocket({ type, ipv6Only: type === "udp6" });
  socket.on("message", (_, from) => {
    held.push(() => socket.send(`${name} late\n`, from.port, from.address));
    noteArrival();
  });
  return new Promise((resolve, reject) => {
    socket.once("error", reject);
    socket.bind(port, resolve);
  });
}

function noteArrival(): void {
  arrived.resolve();
  arrived = Promise.withResolvers<void>();
}

async function answerHeld(datagrams: number): Promise<unknown> {
  while (held.length < datagrams) await arrived.promise;
  for (const answer of held.splice(0)) answer();
  return {};
}

/** The answers in the order of their arrival. A connected socket receives only from its destination. */
function askTwice(ask: Ask & { name: string }): Promise<string[]> {
  const socket = createSocket(ask.address.includes(":") ? "udp6" : "udp4");
  const answers: string[] = [];
  return new Promise((resolve, reject) => {
    let deadline: NodeJS.Timeout | undefined;
    // The time counts from the second datagram, because the test works between the two.
    twice.set(ask.name, () => {
      deadline = setTimeout(finish, ask.deadlineMs ?? DEFAULT_DEADLINE_MS);
      socket.send("?\n");
    });
    function finish(): void {
      clearTimeout(deadline);
      socket.close();
      twice.delete(ask.name);
      resolve(answers);
    }
    socket.once("error", reject);
    socket.on("message", (data) => {
      answers.push(data.toString().trim().split(" ").slice(0, 2).join(" "));
      if (answers.length === 2) finish();
    });
    socket.bind(ask.from ?? 0, () =>
      socket.connect(ask.port, ask.address, () => socket.send("?\n")),
    );
  });
}

function sayAgain(name: string): unknown {
  twice.get(name)?.();
  return {};
}

function hold(key: string): Promise<void> {
  const [protocol, port] = key.split("/");
  return new Promise((resolve, reject) => {
    // Nothing listens on a reserved SCTP port.
    if (protocol === "sctp") return resolve();
    if (protocol === "udp") {
      const socket = createSocket("udp6");
      socket.once("error", reject);
      socket.bind(Number(port), resolve);
      return;
    }
    const server = createServer((socket) => {
      // A client that only tests the port may be gone before this is written.
      socket.on("error", () => {}).end("the keeper accepted\n");
    });
    server.once("error", reject);
    server.listen(Number(port), "::", resolve);
  });
}

/** New connections in sequence, and requests on an open one in between. */
function startLoad(ask: Ask, keptOpen: Socket) {
  const failures: string[] = [];
  let isStopped = false;
  let requested = Promise.withResolvers<void>();
  const done = run();
  return {
    async more(requests: number): Promise<void> {
      for (let made = 0; made < requests; made++) await requested.promise;
    },
    /** Resolves with the errors of the failed requests. */
    async stop(): Promise<readonly string[]> {
      isStopped = true;
      await done;
      return failures;
    },
  };

  async function run(): Promise<void> {
    while (!isStopped) {
      for (const attempt of [() => askTCP(ask), () => exchange(keptOpen)]) {
        await attempt().catch((error: NodeJS.ErrnoException) =>
          failures.push(error.code ?? error.message),
        );
        requested.resolve();
        requested = Promise.withResolvers<void>();
      }
    }
    keptOpen.destroy();
  }
}
