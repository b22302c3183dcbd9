/**
 * A client that sends requests to every host in turn, each on a new connection. It records the task that answered, and
 * the client's address as the task saw it. The requests come from a separate program in the client's namespaces.
 */

import { join } from "node:path";
import { REPOSITORY } from "../directories.ts";
import type { Machine } from "../machine.ts";
import { NODE } from "../node-command.ts";
import type { Service } from "../process.ts";

const PROGRAM = join(REPOSITORY, "src/lab/demo/requests-program.ts");

export interface Sample {
  /** The host that received the request. */
  readonly host: string;
  readonly ok: boolean;
  /** The task's hostname, and the client's address as the task saw it. */
  readonly task?: string;
  readonly client?: string;
  readonly error?: string;
  readonly tookMs: number;
}

export interface Tally {
  readonly host: string;
  readonly sent: number;
  readonly failed: number;
  readonly slowestMs: number;
  readonly last: Sample | undefined;
  readonly tasks: ReadonlySet<string>;
  readonly clients: ReadonlySet<string>;
}

export class Requests {
  readonly #service: Service;
  #read = 0;

  private constructor(service: Service) {
    this.#service = service;
  }

  /** Starts requests for `http://ADDRESS:PORT/` to each host, about every `intervalMs`. */
  static async start(
    client: Machine,
    targets: readonly string[],
    intervalMs: number,
  ): Promise<Requests> {
    const argv = [...NODE, PROGRAM, String(intervalMs), ...targets];
    return new Requests(await client.spawn(argv, { name: `requests-${Date.now()}` }));
  }

  /** The answers since the last call. */
  newSamples(): Sample[] {
    const lines = this.#service.output().split("\n").slice(0, -1);
    const fresh = lines.slice(this.#read);
    this.#read = lines.length;
    return fresh.map((line) => JSON.parse(line) as Sample);
  }

  async stop(): Promise<void> {
    await this.#service.end("SIGTERM");
  }
}

export function tally(samples: readonly Sample[], hosts: readonly string[]): Tally[] {
  return hosts.map((host) => {
    const own = samples.filter((sample) => sample.host === host);
    return {
      host,
      sent: own.length,
      failed: own.filter((sample) => !sample.ok).length,
      slowestMs: Math.max(0, ...own.map((sample) => sample.tookMs)),
      last: own.at(-1),
      tasks: new Set(own.flatMap((sample) => sample.task ?? [])),
      clients: new Set(own.flatMap((sample) => sample.client ?? [])),
    };
  });
}

export function table(rows: readonly Tally[]): string[] {
  const cells = rows.map((row) => [
    row.host,
    String(row.sent),
    String(row.failed),
    `${row.slowestMs.toFixed(0)} ms`,
    row.last === undefined ? "–" : (row.last.task ?? row.last.error ?? "no answer"),
    row.last?.client ?? "–",
  ]);
  const head = [
    "asked",
    "requests",
    "failed",
    "slowest",
    "last answer by",
    "client, as the task saw it",
  ];
  const widths = head.map((title, column) =>
    Math.max(title.length, ...cells.map((row) => (row[column] ?? "").length)),
  );
  return [head, ...cells].map((row) =>
    `   ${row.map((cell, column) => cell.padEnd(widths[column] ?? 0)).join("  ")}`.trimEnd(),
  );
}
