/** Traffic of published ports in the last 15 minutes, in steps, for charts. */

import { KEPT_MS } from "../../../kernel/conntrack/closed-connections.ts";
import { type FlowCount } from "../../../kernel/conntrack/flow-counts.ts";
import { ipv6Of } from "../../../shared/mesh/ipv6.ts";
import { hasSharedPort, keyOfPort, sharerKey } from "../../../shared/mesh/mesh.ts";
import {
  HISTORY_STEP_MS,
  HISTORY_STEPS,
  type HistoryStep,
} from "../../../shared/mesh/traffic-history.ts";
import type { MeshView } from "../desired/mesh-view.ts";

/** Ports of one step. The history leaves out further ones, but the counters have them. */
const PORTS_MAX = 1_000;

type Sum = { readonly connections: number; readonly bytes: number };
type Sums = Map<string, Sum>;
type Sharers = Map<string, Map<string, number>>;

/** A flow belongs to the step of its last packet. Open flows are only in the counters. */
export class FlowHistory {
  readonly #steps = new Map<number, Sums>();
  /** For each shared port, its services' numbers by the addresses of their endpoints. */
  #sharers: Sharers = new Map();

  /** An endpoint's number stays known after its end, because conntrack reports its last flows later. */
  follow(view: MeshView): void {
    this.#sharers = view.sharesPorts === true ? sharersOf(view, this.#sharers) : new Map();
  }

  /** Adds a flow whose end conntrack has reported. */
  add(count: FlowCount, now: number): void {
    addTo(this.#steps, this.#portOf(count), count, now - (count.endedMsAgo ?? KEPT_MS));
    const [oldest = 0] = this.#steps.keys();
    if (oldest <= now - KEPT_MS - HISTORY_STEPS * HISTORY_STEP_MS) this.#steps.delete(oldest);
  }

  /** Oldest first. Includes ended flows that conntrack still lists. Steps without a flow are left out. */
  steps(now: number, listed: Iterable<FlowCount>): readonly HistoryStep[] {
    const steps = new Map(Array.from(this.#steps, ([at, sums]) => [at, new Map(sums)]));
    for (const count of listed) {
      if (count.endedMsAgo !== undefined)
        addTo(steps, this.#portOf(count), count, now - count.endedMsAgo);
    }
    return Array.from(steps, ([at, sums]) => ({
      at,
      ports: Array.from(sums, ([port, sum]) => ({ port, ...sum })),
    }))
      .filter(({ at }) => at > now - HISTORY_STEPS * HISTORY_STEP_MS)
      .sort((a, b) => a.at - b.at);
  }

  #portOf({ key }: FlowCount): string {
    const [protocol = "", number, address = ""] = key.split(" ");
    const sharer = this.#sharers.get(`${protocol}/${number}`)?.get(address);
    return sharerKey(protocol, Number(number), sharer);
  }
}

/** The ingress network bounds the addresses of a port. */
function sharersOf({ services, subnet, subnet6 }: MeshView, before: Sharers): Sharers {
  const sharers: Sharers = new Map();
  for (const { ports, endpoints } of services.filter(hasSharedPort)) {
    const addresses = endpoints.flatMap(({ address }) =>
      subnet6 === undefined ? [address] : [address, ipv6Of(subnet6, subnet, address)],
    );
    for (const port of ports) {
      if (port.sharer === undefined) continue;
      const key = keyOfPort(port);
      const known = sharers.get(key) ?? before.get(key) ?? new Map<string, number>();
      for (const address of addresses) known.set(address, port.sharer);
      sharers.set(key, known);
    }
  }
  return sharers;
}

function addTo(steps: Map<number, Sums>, port: string, count: FlowCount, endedAt: number): void {
  const at = endedAt - (endedAt % HISTORY_STEP_MS);
  const sums: Sums = steps.get(at) ?? new Map();
  steps.set(at, sums);
  const sum = sums.get(port);
  if (sum === undefined && sums.size >= PORTS_MAX) return;
  sums.set(port, {
    connections: (sum?.connections ?? 0) + (count.isAnswered ? 1 : 0),
    bytes: (sum?.bytes ?? 0) + count.receivedBytes + count.sentBytes,
  });
}
