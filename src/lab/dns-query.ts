/** Sends DNS queries from a place in the lab, over UDP or TCP. */
import { join } from "node:path";
import { REPOSITORY } from "./directories.ts";
import type { DnsAnswer, DnsQuestion } from "./dns-worker.ts";
import { LabError } from "./errors.ts";
import { NODE } from "./node-command.ts";
import type { Place } from "./place.ts";

export type { DnsAnswer } from "./dns-worker.ts";

export interface DnsQueryInit {
  readonly server: string;
  readonly name: string;
  readonly port?: number;
  readonly type?: "A" | "TXT";
  readonly protocol?: "udp" | "tcp";
  readonly timeoutMs?: number;
  /** The number of queries, each from another port; 1 when absent. */
  readonly times?: number;
}

/** Long enough for an answer on a busy machine. */
const TIMEOUT_MS = 10_000;
/** The program needs half a second to start, and a hundred times as long on a very busy machine. */
const START_MS_MAX = 60_000;
const WORKER = join(REPOSITORY, "src/lab/dns-worker.ts");

/** Resolves with one result for each query. A query without an answer has the reason in its result. */
export async function dnsQuery(from: Place, init: DnsQueryInit): Promise<DnsAnswer[]> {
  const question: Required<DnsQuestion> = {
    server: init.server,
    name: init.name,
    port: init.port ?? 53,
    type: init.type ?? "A",
    protocol: init.protocol ?? "udp",
    timeoutMs: init.timeoutMs ?? TIMEOUT_MS,
    times: init.times ?? 1,
  };
  const argv = [...NODE, WORKER];
  const timeoutMs = question.timeoutMs * question.times + START_MS_MAX;
  const result = await from.exec([...argv, JSON.stringify(question)], { timeoutMs });
  if (result.code !== 0)
    throw new LabError(`DNS queries from ${from.name} failed: ${result.stderr}`);
  return JSON.parse(result.stdout) as DnsAnswer[];
}
