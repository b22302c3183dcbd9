/** Judges the loads' lost requests by the manual's limits: which clients a failure may harm, and for how long. */
import type { Incident } from "../../../src/lab/load.ts";
import { breach, type Fault } from "./fault.ts";

/** The limits of internals/architecture.md. */
export const DEAD_NODE_MS = 3_000;
const HUNG_NODE_MS = 10_000;
const STOPPED_ENDPOINT_MS = 200;
const REPLACED_MS = 5_000;
const REJOIN_MS = 5_000;
/** The limit of guides/tasks.md for clients that wait for the successor of a service's only task. */
const SUCCESSOR_MS = 15_000;
/** A stream reports its longest wait as its duration. It may have been open for this much longer. */
const STREAM_MS_MAX = 4_000;
/** A busy machine adds no more than this to a limit. */
const MARGIN_MS_MAX = 8_000;

interface Limits {
  /** Whether the clients that enter at the host fail until it returns. */
  readonly isHostAway: boolean;
  /** Other clients' requests may fail if they begin within this time after the outage's start or end. */
  readonly others?: { readonly after: "from" | "to"; readonly ms: number };
}

const LIMITS = {
  /** A power failure or a network cut. */
  "host dies": { isHostAway: true, others: { after: "from", ms: DEAD_NODE_MS } },
  "host hangs": { isHostAway: true, others: { after: "from", ms: HUNG_NODE_MS } },
  /** Its tasks may stall while its daemon answers, so they keep their clients. */
  "host is slow": { isHostAway: true, others: { after: "to", ms: DEAD_NODE_MS } },
  /** Its node stays in the mesh, so any client can lose packets. */
  "link is lossy": { isHostAway: true, others: { after: "to", ms: DEAD_NODE_MS } },
  /** The daemon drains the host's tasks first. */
  "host shuts down": { isHostAway: true },
  /** They are killed, or their Engine stops. */
  "tasks end": { isHostAway: false, others: { after: "to", ms: STOPPED_ENDPOINT_MS } },
} as const satisfies Record<string, Limits>;

export type OutageKind = keyof typeof LIMITS;

/** A failure that an operation has caused. Times are milliseconds since the epoch. */
export interface Outage {
  readonly kind: OutageKind;
  readonly host: string;
  readonly from: number;
  readonly to: number;
  /** The services that had no task on another host. */
  readonly stranded: readonly string[];
}

/** A failed or delayed request of a load. */
export interface Harm extends Incident {
  readonly load: string;
  readonly service: string;
  /** The host at which the client enters the cluster. */
  readonly entry: string;
}

/** A limit on a machine that is `slowness` times as slow. */
export function allowedMs(limitMs: number, slowness: number): number {
  return Math.min(limitMs * slowness, limitMs + MARGIN_MS_MAX);
}

/**
 * Without an outage no request may fail, or wait longer than for a dead node. `interrupted` is the service whose only task
 * the operation has replaced.
 */
export function harmFaults(
  harms: readonly Harm[],
  outages: readonly Outage[],
  slowness: number,
  interrupted?: string,
): readonly Fault[] {
  const isLate = ({ service, tookMs }: Harm) =>
    tookMs > allowedMs(service === interrupted ? SUCCESSOR_MS : DEAD_NODE_MS, slowness);
  const isAllowedBy = (outage: Outage, harm: Harm) =>
    mayBegin(harm, outage, slowness) && !lastsTooLong(harm, outage, slowness);
  const excess = harms
    .filter((harm) => harm.error !== undefined || isLate(harm))
    .filter((harm) => !outages.some((outage) => isAllowedBy(outage, harm)));
  const byClient = Map.groupBy(excess, ({ load, entry }) => `${load} at ${entry}`);
  return [...byClient].map(([client, own]) =>
    breach(
      `${client} is served within the manual's limits`,
      `${own.length} requests were not. The last: ${describe(own.at(-1) as Harm, outages)}`,
    ),
  );
}

function mayBegin(harm: Harm, outage: Outage, slowness: number): boolean {
  const { isHostAway, others }: Limits = LIMITS[outage.kind];
  const beganBy = (time: number, ...limitsMs: readonly number[]) =>
    harm.at <= limitsMs.reduce((sum, ms) => sum + allowedMs(ms, slowness), time);
  const endedBy = harm.at + harm.tookMs + openMsOf(harm);
  if (endedBy < outage.from) return false;
  if (isHostAway && harm.entry === outage.host) {
    // A host that has booted refuses clients until it has the mesh. It must not let them hang.
    const rejoinMs = harm.error === "ECONNREFUSED" ? REJOIN_MS : 0;
    if (beganBy(outage.to, DEAD_NODE_MS, rejoinMs)) return true;
  }
  const lostAt = outage[others?.after ?? "from"];
  // The replacements may need a new leader first.
  if (outage.stranded.includes(harm.service))
    return beganBy(lostAt, Math.max(REJOIN_MS, others?.ms ?? 0), REPLACED_MS);
  if (!isHostAway && isHanging(harm)) return false;
  return others !== undefined && beganBy(lostAt, others.ms);
}

/** A load's client sends nothing else while a request hangs, so no later request would show a long outage. */
function lastsTooLong(harm: Harm, outage: Outage, slowness: number): boolean {
  const delayMs = allowedMs(DEAD_NODE_MS, slowness);
  const wasLateBefore = harm.at + openMsOf(harm) + delayMs < outage.from;
  if (wasLateBefore) return true;
  // A waiting client gets no reset from an entry node that has lost the connection.
  const hasLostEntry =
    LIMITS[outage.kind].isHostAway && harm.entry === outage.host && harm.at <= outage.to;
  if (hasLostEntry || isToTaskAddress(harm)) return false;
  const recoveryMs = outage.stranded.includes(harm.service)
    ? allowedMs(REJOIN_MS, slowness) + allowedMs(REPLACED_MS, slowness)
    : delayMs;
  const waitMs = Math.max(0, outage.to + recoveryMs - harm.at);
  // TCP doubles its pauses, so the next retransmission can take as long as the wait before it.
  return harm.tookMs > 2 * waitMs + delayMs;
}

/** A living host resets the connections of an ended task. That reaches no client of UDP, or of a task's own address. */
function isHanging(harm: Harm): boolean {
  return harm.error === "timeout" && !harm.url.startsWith("udp:") && !isToTaskAddress(harm);
}

function isToTaskAddress({ url }: Harm): boolean {
  return url.includes("//tasks.");
}

function openMsOf({ url }: Harm): number {
  return url.startsWith("tcp:") ? STREAM_MS_MAX : 0;
}

function describe({ at, error = "an answer", tookMs }: Harm, outages: readonly Outage[]): string {
  const request = `${error} after ${tookMs} ms, begun at ${new Date(at).toISOString()}`;
  const outage = outages.findLast(({ from }) => from <= at);
  if (outage === undefined) return request;
  const { from, to, host } = outage;
  return `${request}, ${at - from} ms after ${host} failed for ${to - from} ms`;
}
