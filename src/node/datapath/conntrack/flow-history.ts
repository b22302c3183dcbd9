/** Traffic of published ports in the last 15 minutes, in steps, for charts. */

import { KEPT_MS } from "../../../kernel/conntrack/closed-connections.ts";
import {
  HISTORY_STEP_MS,
  HISTORY_STEPS,
  type HistoryStep,
} from "../../../shared/mesh/traffic-history.ts";
import { type FlowCount } from "./flow-counts.ts";

/** Ports of one step. The history leaves out further ones, but the counters have them. */
const PORTS_MAX = 1_000;

type Sum = { readonly connections: number; readonly bytes: number };
type Sums = Map<string, Sum>;

/** A flow belongs to the step of its last packet. Open flows are only in the counters. */
export class FlowHistory {
  readonly #steps = new Map<number, Sums>();

  /** Adds a flow whose end conntrack has reported. */
  add(count: FlowCount, now: number): void {
    addTo(this.#steps, count, now - (count.endedMsAgo ?? KEPT_MS));
    const [oldest = 0] = this.#steps.keys();
    if (oldest <= now - KEPT_MS - HISTORY_STEPS * HISTORY_STEP_MS) this.#steps.delete(oldest);
  }

  /** Oldest first. Includes ended flows that conntrack still lists. Steps without a flow are left out. */
  steps(now: number, listed: Iterable<FlowCount>): readonly HistoryStep[] {
    const steps = new Map(Array.from(this.#steps, ([at, sums]) => [at, new Map(sums)]));
    for (const count of listed) {
      if (count.endedMsAgo !== undefined) addTo(steps, count, now - count.endedMsAgo);
    }
    return Array.from(steps, ([at, sums]) => ({
      at,
      ports: Array.from(sums, ([port, sum]) => ({ port, ...sum })),
    }))
      .filter(({ at }) => at > now - HISTORY_STEPS * HISTORY_STEP_MS)
      .sort((a, b) => a.at - b.at);
  }
}

function addTo(steps: Map<number, Sums>, count: FlowCount, endedAt: number): void {
  const at = endedAt - (endedAt % HISTORY_STEP_MS);
  const sums: Sums = steps.get(at) ?? new Map();
  steps.set(at, sums);
  const [protocol, number] = count.key.split(" ", 2);
  const port = `${protocol}/${number}`;
  const sum = sums.get(port);
  if (sum === undefined && sums.size >= PORTS_MAX) return;
  sums.set(port, {
    connections: (sum?.connections ?? 0) + (count.isAnswered ? 1 : 0),
    bytes: (sum?.bytes ?? 0) + count.receivedBytes + count.sentBytes,
  });
}
