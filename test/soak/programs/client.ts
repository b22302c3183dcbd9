/**
 * A client on the LAN, on a node or in a container. It receives requests on the socket named by its argument, makes
 * them all at once, and returns their outcomes. Between two calls its UDP flows go on, and kept connections stay open.
 */
import { createSocket, type Socket } from "node:dgram";
import { Resolver } from "node:dns/promises";
import { once } from "node:events";
import { rmSync } from "node:fs";
import { Agent, createServer, get, type IncomingMessage } from "node:http";
import { get as getSecurely } from "node:https";
import { type Socket as Connection, isIP } from "node:net";
import { json, text } from "node:stream/consumers";

interface Target {
  readonly address: string;
  readonly port: number;
  readonly localAddress?: string;
  readonly timeoutMs: number;
}

export interface HttpRequest extends Target {
  readonly kind: "http";
  readonly path?: string;
  readonly host?: string;
  /** Asks for HTTPS, and accepts only this certificate or root. */
  readonly certificate?: string;
  /** `USER:PASSWORD` for basic auth. */
  readonly auth?: string;
  /** Requests with one key use one connection, while that lasts. */
  readonly keptAs?: string;
}

/** Waits for the next answer of a flow. The first request for a target begins the flow. */
export interface FlowRequest extends Target {
  readonly kind: "udp";
  readonly localPort?: number;
}

export type Request = HttpRequest | FlowRequest;

export interface Call {
  readonly requests: readonly Request[];
  /** Closed before the requests are made. */
  readonly close?: "connections" | "flows";
}

interface Opened {
  readonly localPort: number;
  /** When the connection before it was closed. The daemons' logs explain a broken connection only if its time is known. */
  readonly closedAt: string | undefined;
}

export type Outcome =
  /** `opened` is set if a request with `keptAs` has needed a new connection. */
  | { readonly kind: "answer"; readonly body: string; readonly opened?: Opened }
  /** `error` is a code such as ECONNREFUSED, or "status 503". */
  | { readonly kind: "failure"; readonly error: string };

/** The pause between two datagrams of a flow. No conntrack entry expires in it. */
const FLOW_PAUSE_MS = 1_000;

const agents = new Map<string, Agent>();
/** When the last kept connection was closed, by its key and target. */
const closings = new Map<string, string>();
const flows = new Map<string, Socket>();

const [, , socketPath = ""] = process.argv;
rmSync(socketPath, { force: true });
createServer((request, response) => {
  void outcomesOf(request).then((outcomes) => response.end(JSON.stringify(outcomes)));
}).listen(socketPath);
setInterval(() => flows.forEach(sendOn), FLOW_PAUSE_MS);
process.once("SIGTERM", () => process.exit(0));

async function outcomesOf(incoming: IncomingMessage): Promise<readonly Outcome[]> {
  if (incoming.method !== "POST") return [];
  const { requests, close } = (await json(incoming)) as Call;
  if (close === "connections") closeAll(agents, (agent) => agent.destroy());
  if (close === "flows") closeAll(flows, (flow) => flow.close());
  return await Promise.all(requests.map(outcomeOf));
}

function closeAll<T>(open: Map<string, T>, close: (one: T) => void): void {
  open.forEach(close);
  open.clear();
}

async function outcomeOf(request: Request): Promise<Outcome> {
  const signal = AbortSignal.timeout(request.timeoutMs);
  try {
    return await (request.kind === "http" ? overHttp(request, signal) : overUdp(request, signal));
  } catch (error) {
    const { code, message } = error as NodeJS.ErrnoException;
    return { kind: "failure", error: signal.aborted ? "no answer" : (code ?? message) };
  }
}

async function overHttp(request: HttpRequest, signal: AbortSignal): Promise<Outcome> {
  const { address, port, path, host, certificate, localAddress, keptAs, auth } = request;
  const agent = keptAs === undefined ? false : agentOf(keptAs);
  const headers = host === undefined ? {} : { host };
  // getaddrinfo has few threads, and unanswered names would occupy them all.
  const [ip] =
    isIP(address) === 0
      ? await new Resolver({ timeout: request.timeoutMs, tries: 1 }).resolve4(address)
      : [address];
  const options = { host: ip, port, path, headers, auth, localAddress, agent, signal };
  const sent =
    certificate === undefined ? get(options) : getSecurely({ ...options, ca: certificate });
  sent.on("error", () => {}); // an error after the response's head also ends its body
  const [response] = (await once(sent, "response")) as [IncomingMessage];
  const isNew = keptAs !== undefined && !sent.reusedSocket;
  const opened = isNew && { opened: watch(response.socket, `${keptAs} ${address} ${port}`) };
  const body = await text(response);
  if (response.statusCode !== 200)
    return { kind: "failure", error: `status ${response.statusCode}` };
  return { kind: "answer", body, ...opened };
}

function watch(connection: Connection, key: string): Opened {
  const closedAt = closings.get(key);
  closings.delete(key);
  connection.once("close", () => closings.set(key, new Date().toISOString()));
  return { localPort: connection.localPort ?? 0, closedAt };
}

function agentOf(key: string): Agent {
  const agent = agents.get(key) ?? new Agent({ keepAlive: true });
  agents.set(key, agent);
  return agent;
}

async function overUdp(request: FlowRequest, signal: AbortSignal): Promise<Outcome> {
  const flow = await flowOf(request);
  for (;;) {
    const [message] = (await once(flow, "message", { signal })) as [Buffer];
    // A task's greeting is empty, and no answer.
    if (message.length > 0) return { kind: "answer", body: message.toString() };
  }
}

async function flowOf({
  address,
  port,
  localAddress,
  localPort = 0,
}: FlowRequest): Promise<Socket> {
  const key = `${localAddress} ${localPort} ${address} ${port}`;
  const known = flows.get(key);
  if (known !== undefined) return known;
  const flow = createSocket("udp4");
  flow.on("error", () => {}); // a sender of logs or metrics ignores refusals too
  await once(flow.bind(localPort, localAddress), "listening");
  flow.connect(port, address);
  await once(flow, "connect");
  flows.set(key, flow);
  sendOn(flow);
  return flow;
}

/** The callback turns a failed write into an event, which fails a waiting request with its code. */
function sendOn(flow: Socket): void {
  flow.send("?", (error) => error !== null && flow.emit("error", error));
}
