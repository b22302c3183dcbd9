/**
 * Intervals and timeouts of the protocol. docs/internals/decisions/0006 compares them with memberlist's and gives the
 * reasons. The simulation in test/sim checks them.
 */
import { SUSPICION_MS_MIN } from "../../shared/cluster/nodes/failure-times.ts";

export interface Timings {
  /** One member is probed per interval. A probe without an answer by the end of the interval has failed. */
  readonly probeIntervalMs: number;
  /** In a small cluster, a member is probed after this time without a sign of life instead. */
  readonly silenceMs: number;
  /** After this time without a direct answer, helpers are asked and TCP is tried. */
  readonly probeTimeoutMs: number;
  /** How many helpers are asked. */
  readonly indirectChecks: number;
  /**
   * One more than the worst local health score. At the worst score, a probe takes this many times as long.
   */
  readonly awarenessMax: number;
  /** Suspicion timeout with enough confirmations, or when no other member could confirm. */
  readonly suspicionTimeoutMsMin: number;
  /** Suspicion timeout without confirmation. */
  readonly suspicionTimeoutMsMax: number;
  /** Confirmations needed for the shortest timeout. */
  readonly confirmations: number;
  /** Minimum time between two rounds of updates. The first round is sent at once. */
  readonly gossipIntervalMs: number;
  readonly gossipFanout: number;
  /** Each update is sent this many times, multiplied by the number of digits of the cluster's size. */
  readonly retransmitFactor: number;
  /** One full exchange per interval, less often in large clusters. */
  readonly pushPullIntervalMs: number;
  /** A dead member still gets updates for this time, its own death first, so that it can refute. */
  readonly gossipToDeadMs: number;
  /** Interval between attempts to reach a dead member. This heals partitions. */
  readonly reconnectIntervalMs: number;
  /** Members that are dead or left are forgotten after this time. */
  readonly forgetMs: number;
  /** Limit for announcing a leave. */
  readonly leaveTimeoutMs: number;
  /** A timer that fires this late means that the process slept, so its timeouts are extended. */
  readonly stallMs: number;
}

/** A crashed node is dead within 3 s. A node that sleeps for a second is not. */
export const TIMINGS: Timings = {
  probeIntervalMs: 250,
  silenceMs: 1_000,
  probeTimeoutMs: 100,
  indirectChecks: 3,
  awarenessMax: 4,
  suspicionTimeoutMsMin: SUSPICION_MS_MIN,
  suspicionTimeoutMsMax: 3_000,
  confirmations: 1,
  gossipIntervalMs: 100,
  gossipFanout: 3,
  retransmitFactor: 6,
  pushPullIntervalMs: 15_000,
  gossipToDeadMs: 30_000,
  reconnectIntervalMs: 2_000,
  forgetMs: 3_600_000,
  leaveTimeoutMs: 2_000,
  stallMs: 150,
};
