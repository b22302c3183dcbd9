/** Sums up the traffic of ended and open flows to counters that only grow. Pure. */
import type { FlowCount } from "../../../kernel/conntrack/flow-counts.ts";

export interface FlowTotals {
  /** Flows with an answer. */
  readonly connections: number;
  readonly receivedPackets: number;
  readonly receivedBytes: number;
  readonly sentPackets: number;
  readonly sentBytes: number;
}

/**
 * Remembered endpoint ports. They include ports of `docker run -p`, whose removal is not reported. Beyond this the one
 * without a flow for longest is removed, and would start at 0 again.
 */
const KEYS_MAX = 100_000;

const NOTHING: FlowTotals = {
  connections: 0,
  receivedPackets: 0,
  receivedBytes: 0,
  sentPackets: 0,
  sentBytes: 0,
};

export class FlowLedger {
  readonly #ended = new Map<string, FlowTotals>();
  /** Traffic of flows that were open when counting began. */
  readonly #before = new Map<string, FlowTotals>();
  readonly #reported = new Map<string, FlowTotals>();

  /** Excludes the present traffic of these flows. */
  begin(live: Iterable<FlowCount>): void {
    for (const count of live) add(this.#before, count);
  }

  end(count: FlowCount): void {
    const sum = this.#ended.get(count.key);
    // Moves the key to the end. The first key is the one without a flow for longest.
    if (this.#ended.delete(count.key) && sum !== undefined) this.#ended.set(count.key, sum);
    add(this.#ended, count);
    const [longest] = this.#ended.size > KEYS_MAX ? this.#ended.keys() : [];
    if (longest === undefined) return;
    for (const sums of [this.#ended, this.#before, this.#reported]) sums.delete(longest);
  }

  /**
   * By key, including open flows. Never smaller than before, because a flow that has just ended may be missing in both.
   */
  totals(live: Iterable<FlowCount>): ReadonlyMap<string, FlowTotals> {
    const sums = new Map(this.#ended);
    for (const count of live) add(sums, count);
    for (const [key, sum] of sums) {
      const before = this.#before.get(key) ?? NOTHING;
      const reported = this.#reported.get(key) ?? NOTHING;
      this.#reported.set(
        key,
        combined((field) => Math.max(reported[field], sum[field] - before[field])),
      );
    }
    return this.#reported;
  }

  /** The addresses may get new endpoints, which start at 0. */
  forget(addresses: readonly string[]): void {
    if (addresses.length === 0) return;
    const gone = new Set(addresses);
    for (const sums of [this.#ended, this.#before, this.#reported]) {
      for (const key of sums.keys()) {
        if (gone.has(key.slice(key.lastIndexOf(" ") + 1))) sums.delete(key);
      }
    }
  }
}

function add(sums: Map<string, FlowTotals>, { key, isAnswered, ...carried }: FlowCount): void {
  const count: FlowTotals = { connections: isAnswered ? 1 : 0, ...carried };
  const sum = sums.get(key);
  sums.set(key, sum === undefined ? count : combined((field) => sum[field] + count[field]));
}

function combined(value: (field: keyof FlowTotals) => number): FlowTotals {
  return {
    connections: value("connections"),
    receivedPackets: value("receivedPackets"),
    receivedBytes: value("receivedBytes"),
    sentPackets: value("sentPackets"),
    sentBytes: value("sentBytes"),
  };
}
