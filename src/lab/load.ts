/**
 * A steady load of HTTP requests, TCP streams or DNS queries from a place in the lab, while a test changes the hosts.
 * load-worker.ts makes the requests in the place's network. This module starts it and reads its results.
 */
import { join } from "node:path";
import { defined } from "../base/data/defined.ts";
import { REPOSITORY } from "./directories.ts";
import { LabError } from "./errors.ts";
import type { Incident, LoadCounts, LoadPlan } from "./load-plan.ts";
import { NewLines } from "./new-lines.ts";
import { NODE } from "./node-command.ts";
import type { Place } from "./place.ts";
import type { Service } from "./process.ts";
import { until } from "./until.ts";

export type { Incident, LoadCounts } from "./load-plan.ts";

export interface LoadInit {
  /**
   * The targets, in turn, so that one load goes through all hosts. All have one scheme: http, tcp or udp
   * (load-plan.ts).
   */
  readonly urls: readonly string[];
  /** The number of concurrent requests. */
  readonly connections?: number;
  /** Whether requests reuse connections. Otherwise each request makes a new one. */
  readonly keepAlive?: boolean;
  readonly timeoutMs?: number;
  /** The pause of each connection between two requests. */
  readonly pauseMs?: number;
  /** The duration of each TCP stream. */
  readonly streamMs?: number;
  /** The DNS server that resolves the HTTP server's name for each connection, as in a container. */
  readonly nameserver?: string;
}

const WORKER = join(REPOSITORY, "src/lab/load-worker.ts");

/** Starts a load. Resolves when its first request is complete. */
export async function startLoad(from: Place, init: LoadInit): Promise<Load> {
  const { urls, connections = 4, keepAlive = false, timeoutMs = 15_000, pauseMs = 2 } = init;
  const { streamMs = 1_000, nameserver } = init;
  const plan: LoadPlan = {
    urls,
    connections,
    keepAlive,
    timeoutMs,
    pauseMs,
    streamMs,
    ...defined({ nameserver }),
  };
  const argv = [...NODE, WORKER];
  const worker = await from.spawn([...argv, JSON.stringify(plan)]);
  const load = new Load(worker);
  await until(() => !worker.running || load.progress().sent > 0, {
    what: `the first request from ${from.name} to ${urls[0]}`,
    timeoutMs: timeoutMs + 10_000,
  });
  return load;
}

export class Load implements AsyncDisposable {
  readonly #worker: Service;
  readonly #lines: NewLines;
  #counts: LoadCounts = NOTHING_YET;
  readonly #incidents: Incident[] = [];

  constructor(worker: Service) {
    this.#worker = worker;
    this.#lines = new NewLines(worker.logFile);
  }

  /** The counts so far, at most a tenth of a second old. */
  progress(): LoadCounts {
    this.#read();
    return this.#counts;
  }

  /** The failed and delayed requests so far, in the order of their completion. */
  incidents(): readonly Incident[] {
    this.#read();
    return [...this.#incidents];
  }

  /** Waits for this many more requests, so that the load has tested the last change. */
  async more(requests: number, timeoutMs = 90_000): Promise<void> {
    const goal = this.progress().sent + requests;
    const what = `${requests} more requests of a load`;
    await until(() => this.progress().sent >= goal, { what, timeoutMs });
  }

  /** Waits for the current requests, and resolves with the totals. */
  async stop(): Promise<LoadCounts> {
    const status = await this.#worker.end("SIGTERM");
    const counts = this.progress();
    if (status !== 0) throw new LabError(`the load's process ended with status ${status}`);
    return counts;
  }

  #read(): void {
    const lines = this.#lines.take();
    for (const line of lines.filter(isIncident)) {
      this.#incidents.push((this.#parse(line) as { incident: Incident }).incident);
    }
    // Each line has the totals so far, so only the last one matters.
    const last = lines.findLast((line) => !isIncident(line));
    if (last !== undefined) this.#counts = this.#parse(last) as LoadCounts;
  }

  #parse(line: string): unknown {
    try {
      return JSON.parse(line);
    } catch (cause) {
      const output = this.#worker.output().slice(-2_000);
      throw new LabError(`the load's process failed:\n${output}`, { cause });
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#worker.end("SIGKILL");
  }
}

function isIncident(line: string): boolean {
  return line.startsWith(INCIDENT);
}

const INCIDENT = '{"incident"';

const NOTHING_YET: LoadCounts = {
  sent: 0,
  failed: 0,
  retried: 0,
  delayed: 0,
  errors: {},
  answers: {},
  slowestMs: 0,
};
