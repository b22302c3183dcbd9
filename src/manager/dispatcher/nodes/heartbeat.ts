/**
 * The period of heartbeats, and the time without one after which a node is checked. Clients have to leave a dead node
 * within 3 s. So nodes send heartbeats more often than in Docker, in proportion to the user's setting
 * (docs/internals/decisions/0005).
 */
import { crc32 } from "node:zlib";
import {
  DEFAULT_HEARTBEAT_MS,
  GRACE_PERIODS,
  PERIODS_PER_SETTING,
} from "../../../shared/cluster/nodes/failure-times.ts";
import { heartbeatMsOf, patienceMsOf } from "../../../shared/cluster/nodes/patience.ts";
import type { ClusterSpec } from "../../../shared/cluster/objects.ts";
import { findCluster } from "../../store/queries/finders.ts";
import type { Store } from "../../store/store.ts";

export interface HeartbeatTiming {
  /** The longest pause between two heartbeats. */
  readonly periodMs: number;
  /** After this time without a heartbeat the node is checked at once. */
  readonly graceMs: number;
  /** A silent node keeps its tasks for this time. Then it is down, or only its tasks that do not answer are replaced. */
  readonly patienceMs: number;
}

/**
 * The leading manager's own node is the same process. Its heartbeats only show that its session still works, so the
 * periods are longer by this factor.
 */
const OWN_PERIODS = 10;
/** Each node has a pause of its own in the last quarter of the period, so that nodes do not send at the same moment. */
const JITTER = 0.25;
/** Each heartbeat costs the leader CPU time. So the period is at least this long for each session, up to Docker's default. */
const PERIOD_MS_PER_SESSION = 5;

/** By default 1 s, 2.25 s and 15 s. */
export function heartbeatTiming(spec: ClusterSpec | undefined): HeartbeatTiming {
  const periodMs = heartbeatMsOf(spec) / PERIODS_PER_SETTING;
  return { periodMs, graceMs: periodMs * GRACE_PERIODS, patienceMs: patienceMsOf(spec) };
}

/** The pause before a node's next heartbeat. */
export function nextHeartbeatMs(timing: HeartbeatTiming, nodeID: string): number {
  return Math.round(timing.periodMs * (1 - (JITTER * crc32(nodeID)) / 2 ** 32));
}

/** The heartbeats that the cluster's present spec and size want. */
export class Heartbeats {
  readonly #store: Store;
  readonly #self: string | undefined;
  readonly #sessions: { readonly size: number };
  /** It never falls, because the nodes keep a longer period until their next heartbeat. */
  #mostSessions = 0;

  /** `self`: this manager's own node. */
  constructor(store: Store, self?: string, sessions: { readonly size: number } = { size: 0 }) {
    this.#store = store;
    this.#self = self;
    this.#sessions = sessions;
  }

  /** For this node. In a large cluster the last heartbeat is older when a pause begins, so both waits grow with `periodMs`. */
  timing(nodeID?: string): HeartbeatTiming {
    const timing = this.#timingOfSpec(nodeID);
    this.#mostSessions = Math.max(this.#mostSessions, this.#sessions.size);
    const longestMs = Math.min(timing.periodMs * PERIODS_PER_SETTING, DEFAULT_HEARTBEAT_MS);
    const periodMs = Math.min(this.#mostSessions * PERIOD_MS_PER_SESSION, longestMs);
    if (periodMs <= timing.periodMs) return timing;
    const addedMs = periodMs - timing.periodMs;
    return { periodMs, graceMs: timing.graceMs + addedMs, patienceMs: timing.patienceMs + addedMs };
  }

  #timingOfSpec(nodeID: string | undefined): HeartbeatTiming {
    const timing = heartbeatTiming(findCluster(this.#store.view())?.spec);
    if (nodeID === undefined || nodeID !== this.#self) return timing;
    const { periodMs, graceMs } = timing;
    return { ...timing, periodMs: periodMs * OWN_PERIODS, graceMs: graceMs * OWN_PERIODS };
  }

  /** The times for the answer to a heartbeat of this node. */
  answer(nodeID: string): { readonly nextMs: number; readonly graceMs: number } {
    return {
      nextMs: nextHeartbeatMs(this.timing(nodeID), nodeID),
      // The node counts this from its heartbeat on, so it need not grow with the cluster.
      graceMs: Math.round(this.#timingOfSpec(nodeID).graceMs),
    };
  }
}
