/** Clients that keep their connections while a floating address moves, in a process on another host. */
import { existsSync } from "node:fs";
import { connect, isIPv6 } from "node:net";
import { join } from "node:path";
import { json } from "node:stream/consumers";
import { until } from "../../../src/lab/until.ts";
import type { Attempt, Command, FlowReport, StreamInit } from "./client.ts";
import { FLOW_KINDS, type FlowInit, type FlowKind } from "./flows.ts";

export const KEPT_SERVER = join(import.meta.dirname, "server.ts");
export const KEPT_CLIENT = join(import.meta.dirname, "client.ts");

/** TCP repeats a segment ever more slowly while the address has no holder. */
const CHECK_WAIT_MS = 60_000;

/** An IPv4 and an IPv6 address. */
export type AddressPair = readonly [string, string];

export class KeptClients {
  readonly #socket: string;
  readonly #sources: AddressPair | undefined;

  private constructor(socket: string, sources?: AddressPair) {
    this.#socket = socket;
    this.#sources = sources;
  }

  /** `socket`: the path at which a process of KEPT_CLIENT is about to listen. */
  static async at(socket: string): Promise<KeptClients> {
    await until(() => existsSync(socket), { what: "the clients to start", timeoutMs: 60_000 });
    return new KeptClients(socket);
  }

  /** The same clients, whose new flows have these source addresses. Their machine must have them. */
  from(sources: AddressPair): KeptClients {
    return new KeptClients(this.#socket, sources);
  }

  /** Resolves when all have had an answer. */
  async open(wanted: readonly FlowInit[]): Promise<readonly FlowReport[]> {
    const flows = wanted.map((flow) => this.#withSource(flow));
    const reports = await this.#call<FlowReport[]>({ call: "open", flows });
    const failed = broken(reports);
    if (failed.length > 0) throw new Error(`flows do not open: ${failed.join(", ")}`);
    return reports;
  }

  /** Waits for new answers on all flows. Those to the tasks in `drop` are closed instead. */
  check(drop: readonly string[] = [], waitMs = CHECK_WAIT_MS): Promise<readonly FlowReport[]> {
    return this.#call({ call: "check", drop, waitMs });
  }

  async close(): Promise<void> {
    await this.#call({ call: "close" });
  }

  async stream(stream: StreamInit): Promise<void> {
    await this.#call({ call: "stream", stream: this.#withSource(stream) });
  }

  endStreams(): Promise<readonly Attempt[]> {
    return this.#call({ call: "endStreams" });
  }

  #withSource<Init extends FlowInit | StreamInit>(init: Init): Init {
    return { ...init, source: this.#sources?.[isIPv6(init.address) ? 1 : 0] };
  }

  async #call<Result>(command: Command): Promise<Result> {
    const socket = connect({ path: this.#socket, allowHalfOpen: true });
    return (await json(socket.end(JSON.stringify(command)))) as Result;
  }
}

/** `count` flows of each kind to each address. */
export function flowsTo(
  addresses: readonly string[],
  port: number,
  count: number,
  kinds: readonly FlowKind[] = FLOW_KINDS,
): FlowInit[] {
  return addresses.flatMap((address) =>
    kinds.flatMap((kind) => Array.from({ length: count }, () => ({ kind, address, port }))),
  );
}

/** The flows that have not survived, as "3 × talks to a1 at 192.168.99.50: reset". */
export function broken(reports: readonly FlowReport[]): string[] {
  const failed = reports.filter(({ outcome }) => outcome !== "alive");
  const alike = Map.groupBy(
    failed,
    ({ kind, task, address, outcome }) => `${kind} to ${task} at ${address}: ${outcome}`,
  );
  return [...alike].map(([text, { length }]) => `${length} × ${text}`).toSorted();
}
