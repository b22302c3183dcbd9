/**
 * Each service's counts. HAProxy counts by process and index, and both come and go. So the growth since the last
 * reading is added to the service's totals. A file in memory keeps them for the next daemon.
 */

import { join } from "node:path";
import { readIfPresent } from "../../base/disk/files.ts";
import { ERRED_BUCKET, LATENCY_KEY_FACTOR, REJECTED_BUCKET } from "./haproxy-config.ts";
import { BACKEND_KINDS } from "./haproxy-tables.ts";
import { write } from "./memory-file.ts";
import { LATENCY_BOUNDS_MS, type RouteCounts, STATUS_CLASSES } from "./proxy.ts";
import type { RuntimeAPI } from "./runtime-api.ts";
import { readStatistics } from "./runtime-queries.ts";

/** The status classes, then the latencies. */
type Numbers = readonly number[];

export interface RawCounts {
  readonly serviceID: string;
  readonly index: number;
  readonly numbers: Numbers;
  readonly routeID: string;
  readonly outcomes: Outcomes;
}

/** The requests that the proxy has tried to pass to a task. */
export interface Outcomes {
  /** With a status that is neither `rejected` nor `erred`. */
  readonly answered: number;
  readonly rejected: number;
  /** With a 5xx status from the task, except 501 and 505. */
  readonly erred: number;
  /** The connection failed, or the response was missing or invalid. */
  readonly unanswered: number;
}

/** The counts of HAProxy's stick tables have 32 bits. */
const WRAP = 2 ** 32;

export async function readCounts(
  api: RuntimeAPI,
  indexes: ReadonlyMap<string, number>,
): Promise<readonly RawCounts[]> {
  const backends = new Map((await readStatistics(api)).map((row) => [row("pxname"), row]));
  const entries = (await api.ask("show table latencies")).matchAll(/key=(\d+) .*conn_cnt=(-?\d+)/g);
  const latencies = new Map(
    [...entries].map(([, key, count]) => [Number(key), Number(count) >>> 0]),
  );
  return [...indexes].map(([routeID, index]) => {
    const [serviceID = ""] = routeID.split(".");
    const rows = BACKEND_KINDS.map((kind) => backends.get(kind + index));
    const total = (column: string) =>
      rows.reduce((sum, row) => sum + Number(row?.(column) ?? 0), 0);
    const requests = STATUS_CLASSES.map((name) => total(`hrsp_${name}`));
    const buckets = [...LATENCY_BOUNDS_MS, Infinity].map(
      (_, bucket) => latencies.get(index * LATENCY_KEY_FACTOR + bucket) ?? 0,
    );
    const rejected = latencies.get(index * LATENCY_KEY_FACTOR + REJECTED_BUCKET) ?? 0;
    const erred = latencies.get(index * LATENCY_KEY_FACTOR + ERRED_BUCKET) ?? 0;
    const answered = buckets.reduce((sum, count) => sum + count) - rejected - erred;
    const outcomes = { answered, rejected, erred, unanswered: total("econ") + total("eresp") };
    return { serviceID, index, numbers: [...requests, ...buckets], routeID, outcomes };
  });
}

interface Stored {
  /** By service ID. */
  readonly totals: readonly (readonly [string, Numbers])[];
  /** By `process/index`. */
  readonly last: readonly (readonly [string, Numbers])[];
}

export class CountTotals {
  readonly #path: string;
  readonly #totals: Map<string, Numbers>;
  readonly #last: Map<string, Numbers>;

  constructor(directory: string) {
    // The name has the format. Another format starts at 0, as after a boot.
    this.#path = join(directory, "counts-1.json");
    const stored: Partial<Stored> = JSON.parse(readIfPresent(this.#path) ?? "{}");
    this.#totals = new Map(stored.totals);
    this.#last = new Map(stored.last);
  }

  add(processNumber: number, readings: readonly RawCounts[]): void {
    for (const { serviceID, index, numbers } of readings) {
      const last = this.#last.get(`${processNumber}/${index}`);
      const totals = this.#totals.get(serviceID);
      const grown = numbers.map((number, at) => {
        const growth = number - (last?.[at] ?? 0);
        return (totals?.[at] ?? 0) + (growth < 0 ? growth + WRAP : growth);
      });
      this.#totals.set(serviceID, grown);
      this.#last.set(`${processNumber}/${index}`, numbers);
    }
  }

  /** Forgets all other processes and services, and stores the rest. */
  keep(processes: readonly number[], serviceIDs: ReadonlySet<string>): void {
    for (const key of this.#last.keys()) {
      if (!processes.includes(Number.parseInt(key, 10))) this.#last.delete(key);
    }
    for (const id of this.#totals.keys()) if (!serviceIDs.has(id)) this.#totals.delete(id);
    const stored: Stored = { totals: [...this.#totals], last: [...this.#last] };
    write(this.#path, JSON.stringify(stored));
  }

  byService(): ReadonlyMap<string, RouteCounts> {
    const countsOf = (numbers: Numbers): RouteCounts => {
      const pairs = STATUS_CLASSES.map((name, at) => [name, numbers[at] ?? 0]);
      return { requests: Object.fromEntries(pairs), latencies: numbers.slice(pairs.length) };
    };
    return new Map([...this.#totals].map(([id, numbers]) => [id, countsOf(numbers)]));
  }
}
