/** Clients of the proxy on this host. None of them repeats a request. */
import { once } from "node:events";
import {
  Agent,
  request as httpRequest,
  type IncomingMessage,
  type RequestOptions,
} from "node:http";
import { type ClientHttp2Session, connect, type OutgoingHttpHeaders } from "node:http2";
import { request as httpsRequest } from "node:https";
import { connect as connectTCP, type Socket } from "node:net";
import { text } from "node:stream/consumers";
import { connect as connectTLS } from "node:tls";

export interface Asking extends Pick<RequestOptions, "method" | "agent" | "localAddress"> {
  readonly headers?: Readonly<Record<string, string>>;
  /** The proxy's address. */
  readonly at?: string;
  readonly body?: string | Buffer;
}

function send(url: string, { at = "127.0.0.1", body, headers, ...more }: Asking) {
  const { protocol, host, pathname, search } = new URL(url);
  const request = protocol === "https:" ? httpsRequest : httpRequest;
  return request({
    agent: false,
    servername: host,
    rejectUnauthorized: false,
    ...more,
    host: at,
    path: pathname + search,
    headers: { host, ...headers },
  }).end(body);
}

export async function respond(url: string, asking: Asking = {}): Promise<IncomingMessage> {
  const [response] = await once(send(url, asking), "response");
  return response;
}

/** The body of a response with status 200, or else the status. */
export async function ask(url: string, asking: Asking = {}): Promise<string> {
  const response = await respond(url, asking);
  const body = await text(response);
  return response.statusCode === 200 ? body : String(response.statusCode);
}

/** As `ask`, for the lines of a request that Node.js would not send. */
export async function askRaw(lines: readonly string[], port = 80): Promise<string> {
  const socket = connectTCP(port, "127.0.0.1").setEncoding("latin1");
  socket.write(`${lines.join("\r\n")}\r\n\r\n`, "latin1");
  let received = "";
  for await (const chunk of socket) {
    received += chunk;
    const [, status, head = "", body = ""] = /^\S+ (\d+)(.*?)\r\n\r\n(.*)$/s.exec(received) ?? [];
    if (status !== undefined && status !== "200") return status;
    if (body.length === Number(/^content-length: (\d+)/im.exec(head)?.[1])) return body;
  }
  throw new Error(`an incomplete response: ${received}`);
}

/** As `ask`, over HTTP/2. */
export async function askHTTP2(session: ClientHttp2Session, headers: OutgoingHttpHeaders) {
  const stream = session.request(headers);
  let status: number | undefined;
  stream.once("response", (response) => {
    status = response[":status"];
  });
  const body = await text(stream.end());
  if (status === undefined) throw new Error("the stream has ended without a response");
  return status === 200 ? body : String(status);
}

/** How often each answer came. */
export async function tally(times: number, url: string, asking: Asking = {}) {
  const agent = new Agent({ keepAlive: true });
  const answers: Record<string, number> = {};
  for (let asked = 0; asked < times; asked++) {
    const answer = await ask(url, { agent, ...asking });
    answers[answer] = (answers[answer] ?? 0) + 1;
  }
  agent.destroy();
  return answers;
}

/** The common name of the certificate that the proxy presents. */
export async function presented(servername: string, port = 443): Promise<string> {
  const socket = connectTLS({
    host: "127.0.0.1",
    port,
    servername,
    rejectUnauthorized: false,
  });
  await once(socket, "secureConnect");
  const { subject } = socket.getPeerCertificate();
  socket.destroy();
  return String(subject.CN);
}

export function http2Session(servername: string): ClientHttp2Session {
  return connect("https://127.0.0.1", { servername, rejectUnauthorized: false });
}

export async function webSocket(url: string) {
  const headers = {
    connection: "upgrade",
    upgrade: "websocket",
    "sec-websocket-key": "A".repeat(22).concat("=="),
    "sec-websocket-version": "13",
  };
  const socket: Socket = (await once(send(url, { headers }), "upgrade"))[1];
  const closed = once(socket, "close").then(() => [Buffer.from("..closed")]);
  return {
    async echo(message: string): Promise<string> {
      socket.write(Buffer.from([0x81, 0x80 + message.length, 0, 0, 0, 0, ...Buffer.from(message)]));
      const [frame] = await Promise.race([once(socket, "data"), closed]);
      return String(frame.subarray(2));
    },
    close: () => void socket.destroy(),
  };
}

/** Sends POST requests, which the proxy does not repeat, over HTTP/1.1 with and without keep-alive, and over HTTP/2. */
export function startLoad(host: string, sent: Asking["headers"] = {}) {
  const agent = new Agent({ keepAlive: true });
  let session = http2Session(host);
  const post = { method: "POST", body: "x", headers: sent };
  const clients = [
    () => ask(`http://${host}/`, { ...post, agent }),
    () => ask(`http://${host}/`, post),
    async () => {
      // Node.js closes a session that has got GOAWAY.
      if (session.closed) session = http2Session(host);
      const stream = session.request({ ":method": "POST", ":authority": host, ...sent }).end("x");
      const [[headers], body] = await Promise.all([once(stream, "response"), text(stream)]);
      return headers[":status"] === 200 ? body : String(headers[":status"]);
    },
  ];
  const answers = new Set<string>();
  const latest = clients.map(() => "");
  const stopping = new AbortController();
  const loops = clients.map(async (client, at) => {
    while (!stopping.signal.aborted) {
      latest[at] = await client().catch(String);
      answers.add(latest[at]);
    }
  });
  return {
    /** Whether each client's last answer was this one. */
    allGet: (answer: string) => latest.every((last) => last === answer),
    /** Resolves with the different answers and errors. */
    async stop(): Promise<readonly string[]> {
      stopping.abort();
      await Promise.all(loops);
      agent.destroy();
      session.destroy();
      return [...answers].toSorted();
    },
  };
}
