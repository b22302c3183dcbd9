/** The time for which a silent node keeps its tasks, as in Docker (docs/internals/decisions/0005). */
import { millisecondsOf } from "../../../base/text/duration.ts";
import type { ClusterSpec } from "../objects.ts";
import {
  DEFAULT_HEARTBEAT_MS,
  HEARTBEAT_MS_MAX,
  HEARTBEAT_MS_MIN,
  PATIENCE_HEARTBEATS,
} from "./failure-times.ts";

/** The cluster's `--dispatcher-heartbeat`. */
export function heartbeatMsOf(spec: ClusterSpec | undefined): number {
  const askedMs = millisecondsOf(spec?.dispatcher.heartbeatPeriod ?? 0);
  if (askedMs <= 0) return DEFAULT_HEARTBEAT_MS;
  return Math.min(Math.max(askedMs, HEARTBEAT_MS_MIN), HEARTBEAT_MS_MAX);
}

export function patienceMsOf(spec: ClusterSpec | undefined): number {
  return heartbeatMsOf(spec) * PATIENCE_HEARTBEATS;
}
