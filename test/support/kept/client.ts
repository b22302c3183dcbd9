/** The program of `KeptClients`: `node client.ts SOCKET`. Each connection to that Unix socket has one command and its answer. */
import { connect, createServer, type Socket } from "node:net";
import { json, text } from "node:stream/consumers";
import { setTimeout as pause } from "node:timers/promises";
import { type FlowInit, KeptFlow, type Outcome } from "./flows.ts";

export type Command =
  | { readonly call: "open"; readonly flows: readonly FlowInit[] }
  /** Flows to the tasks in `drop` are closed instead. */
  | { readonly call: "check"; readonly waitMs: number; readonly drop: readonly string[] }
  | { readonly call: "stream"; readonly stream: StreamInit }
  | { readonly call: "endStreams" | "close" };

export interface FlowReport extends FlowInit {
  readonly task: string;
  /** The client's port as the task sees it. */
  readonly seenFrom: number;
  readonly outcome: Outcome;
  readonly lost: number;
}

/** New connections with one request each. */
export interface StreamInit {
  readonly address: string;
  readonly port: number;
  /** The client's own address. The kernel chooses it when absent. */
  readonly source?: string;
  readonly everyMs: number;
  /** A connection counts as failed after this time. */
  readonly waitMs: number;
}

export interface Attempt {
  /** As `Date.now()`. */
  readonly begunAt: number;
  readonly tookMs: number;
  /** Empty if it was answered. */
  readonly error: string;
}

/** More at once would fill the servers' queues. */
const OPENED_AT_ONCE = 100;
const OPEN_WAIT_MS = 60_000;

let flows: KeptFlow[] = [];
const streams: NodeJS.Timeout[] = [];
const attempts: Promise<Attempt>[] = [];

createServer({ allowHalfOpen: true }, (socket) => void serve(socket)).listen(process.argv[2]);

async function serve(socket: Socket): Promise<void> {
  const command = (await json(socket.iterator({ destroyOnReturn: false }))) as Command;
  socket.end(JSON.stringify(await perform(command)));
}

async function perform(command: Command): Promise<unknown> {
  switch (command.call) {
    case "open":
      return await open(command.flows);
    case "check":
      closeAll(({ task }) => command.drop.includes(task));
      return await check(flows, command.waitMs);
    case "stream":
      streams.push(
        setInterval(() => attempts.push(attempt(command.stream)), command.stream.everyMs),
      );
      return {};
    case "endStreams":
      for (const stream of streams.splice(0)) clearInterval(stream);
      return await Promise.all(attempts.splice(0));
    case "close":
      closeAll(() => true);
      return {};
  }
}

async function open(wanted: readonly FlowInit[]): Promise<FlowReport[]> {
  const reports: FlowReport[] = [];
  for (let at = 0; at < wanted.length; at += OPENED_AT_ONCE) {
    const part = wanted.slice(at, at + OPENED_AT_ONCE).map((init) => new KeptFlow(init));
    flows.push(...part);
    reports.push(...(await check(part, OPEN_WAIT_MS)));
  }
  return reports;
}

function closeAll(isMeant: (flow: KeptFlow) => boolean): void {
  for (const flow of flows.filter(isMeant)) flow.close();
  flows = flows.filter((flow) => !isMeant(flow));
}

async function check(all: readonly KeptFlow[], waitMs: number): Promise<FlowReport[]> {
  const deadline = pause(waitMs);
  const report = async (flow: KeptFlow) => {
    const outcome = await flow.check(deadline);
    return { ...flow.init, outcome, task: flow.task, seenFrom: flow.seenFrom, lost: flow.lost };
  };
  return await Promise.all(all.map(report));
}

async function attempt({ address: host, port, source, waitMs }: StreamInit): Promise<Attempt> {
  const begunAt = Date.now();
  const socket = connect({ host, port, localAddress: source, signal: AbortSignal.timeout(waitMs) });
  socket.write("Q");
  const error = await text(socket).then(
    (answer) => (answer === "" ? "no answer" : ""),
    ({ code }: NodeJS.ErrnoException) => code ?? "failed",
  );
  return { begunAt, tookMs: Date.now() - begunAt, error };
}
