/**
 * A separate program in a client's namespaces. It receives probes on the socket named by its argument, sends
 * them all at once, and returns the result of each.
 */
import { createSocket } from "node:dgram";
import { createServer, type IncomingMessage, type ServerResponse } from "node:http";
import { connect, isIPv6, type Socket } from "node:net";
import { json } from "node:stream/consumers";

export interface ProbeInit {
  /** `dns` is one datagram, and `dns-tcp` the same question over TCP. */
  readonly kind: "http" | "dns" | "dns-tcp";
  readonly address: string;
  readonly port: number;
  /** The client's own port. Any port if absent. */
  readonly localPort?: number;
  /** Defaults to 15 s, for an answer on a busy machine. A test that expects silence gives a shorter time. */
  readonly timeoutMs?: number;
  /** For `dns`: the name in the question, which identifies the probe in the server's log. */
  readonly name?: string;
}

export interface ProbeOutcome {
  readonly error?: string;
  readonly body: string;
  readonly tookMs: number;
}

const TIMEOUT_MS = 15_000;

if (import.meta.main) {
  createServer((request, response) => void answer(request, response)).listen(process.argv[2]);
}

async function answer(request: IncomingMessage, response: ServerResponse): Promise<void> {
  const probes = request.method === "POST" ? ((await json(request)) as ProbeInit[]) : [];
  response.end(JSON.stringify(await outcomesOf(probes)));
}

/** Sends all probes at once. Connections stay open until the last one is answered. */
async function outcomesOf(probes: readonly ProbeInit[]): Promise<ProbeOutcome[]> {
  using open = new DisposableStack();
  return await Promise.all(probes.map((probe) => outcomeOf(probe, open)));
}

async function outcomeOf(probe: ProbeInit, open: DisposableStack): Promise<ProbeOutcome> {
  const startedAt = performance.now();
  const tookMs = () => Math.round(performance.now() - startedAt);
  try {
    const body = await within(send(probe, open), probe.timeoutMs ?? TIMEOUT_MS);
    return { body, tookMs: tookMs() };
  } catch (error) {
    const { code, message } = error as NodeJS.ErrnoException;
    return { error: code ?? message, body: "", tookMs: tookMs() };
  }
}

function send(probe: ProbeInit, open: DisposableStack): Promise<string> {
  switch (probe.kind) {
    case "http":
      return exchange(probe, open, Buffer.from("GET / HTTP/1.1\r\nHost: probe\r\n\r\n"), httpBody);
    case "dns-tcp": {
      const question = dnsQuestion(probe.name ?? "probe.fixed.test");
      const length = Buffer.from([question.length >> 8, question.length & 0xff]);
      return exchange(probe, open, Buffer.concat([length, question]), (data) =>
        data.length >= 2 && data.length >= 2 + data.readUInt16BE(0)
          ? dnsAnswer(data.subarray(2))
          : undefined,
      );
    }
    case "dns":
      return datagram(probe, open, dnsQuestion(probe.name ?? "probe.fixed.test"));
  }
}

/** Sends a request on a new connection and reads until `parse` returns a complete answer. */
function exchange(
  { address, port, localPort }: ProbeInit,
  open: DisposableStack,
  request: Buffer,
  parse: (data: Buffer) => string | undefined,
): Promise<string> {
  return new Promise((resolve, reject) => {
    const local = localPort === undefined ? {} : { localPort };
    const socket: Socket = connect({ host: address, port, noDelay: true, ...local });
    open.defer(() => socket.destroy());
    let data: Buffer = Buffer.alloc(0);
    socket.on("data", (chunk: Buffer) => {
      data = Buffer.concat([data, chunk]);
      const answer = parse(data);
      if (answer !== undefined) resolve(answer);
    });
    socket.once("error", reject);
    socket.once("end", () => reject(coded("EOF")));
    socket.write(request);
  });
}

function datagram(
  { address, port, localPort }: ProbeInit,
  open: DisposableStack,
  request: Buffer,
): Promise<string> {
  return new Promise((resolve, reject) => {
    // With SO_REUSEADDR the kernel may choose the same port for two sockets, and one of them gets both answers.
    const reuseAddr = localPort !== undefined;
    const socket = createSocket({ type: isIPv6(address) ? "udp6" : "udp4", reuseAddr });
    open.defer(() => socket.close());
    socket.once("error", reject);
    socket.once("message", (message: Buffer) => resolve(dnsAnswer(message)));
    socket.bind(localPort ?? 0, () => {
      // Connected sockets on one port each get their own answers, and report "port unreachable" as an error.
      socket.connect(port, address, () => socket.send(request));
    });
  });
}

function httpBody(data: Buffer): string | undefined {
  const [head = "", ...rest] = data.toString("latin1").split("\r\n\r\n");
  const length = /^content-length: *(\d+)/im.exec(head)?.[1];
  const body = rest.join("\r\n\r\n");
  if (length === undefined || body.length < Number(length)) return undefined;
  if (!head.startsWith("HTTP/1.1 200")) throw coded(head.split("\r\n")[0] ?? "");
  return body;
}

/** RFC 1035 §4: one question, type A, recursion desired. */
function dnsQuestion(name: string): Buffer {
  const labels = name.split(".").map((label) => Buffer.from(`_${label}`));
  for (const label of labels) label[0] = label.length - 1;
  const header = Buffer.from([0x57, 0x66, 1, 0, 0, 1, 0, 0, 0, 0, 0, 0]);
  return Buffer.concat([header, ...labels, Buffer.from([0, 0, 1, 0, 1])]);
}

/** The address in an answer with one A record, which is at its end. */
function dnsAnswer(message: Buffer): string {
  const answers = message.readUInt16BE(6);
  if (answers !== 1) throw coded(`DNS rcode ${message.readUInt8(3) & 15}, ${answers} answers`);
  return [...message.subarray(-4)].join(".");
}

async function within(answer: Promise<string>, timeoutMs: number): Promise<string> {
  let timer: NodeJS.Timeout | undefined;
  const late = new Promise<never>((_, reject) => {
    timer = setTimeout(() => reject(coded("ETIMEDOUT")), timeoutMs);
  });
  try {
    return await Promise.race([answer, late]);
  } finally {
    clearTimeout(timer);
  }
}

function coded(code: string): NodeJS.ErrnoException {
  return Object.assign(new Error(code), { code });
}
