import type { Timings } from "../timings.ts";

/** For tests with all members on one machine: faster, without tolerance for sleep. */
export const LOCAL_TIMINGS: Timings = {
  probeIntervalMs: 100,
  silenceMs: 200,
  probeTimeoutMs: 50,
  indirectChecks: 3,
  awarenessMax: 4,
  suspicionTimeoutMsMin: 400,
  suspicionTimeoutMsMax: 800,
  confirmations: 1,
  gossipIntervalMs: 50,
  gossipFanout: 3,
  retransmitFactor: 6,
  pushPullIntervalMs: 2_000,
  gossipToDeadMs: 5_000,
  reconnectIntervalMs: 500,
  forgetMs: 60_000,
  leaveTimeoutMs: 1_000,
  stallMs: 150,
};
