/** The time for which a silent node keeps its tasks, as in Docker (docs/internals/decisions/0005). */
import { millisecondsOf } from "../../../base/text/duration.ts";
import type { ClusterSpec } from "../objects.ts";

export const DEFAULT_HEARTBEAT_MS = 5_000;
/** A shorter or longer `--dispatcher-heartbeat` counts as these. */
const HEARTBEAT_MS_MIN = 1_000;
const HEARTBEAT_MS_MAX = 300_000;
const PATIENCE_HEARTBEATS = 3;

/** The cluster's `--dispatcher-heartbeat`. */
export function heartbeatMsOf(spec: ClusterSpec | undefined): number {
  const askedMs = millisecondsOf(spec?.dispatcher.heartbeatPeriod ?? 0);
  if (askedMs <= 0) return DEFAULT_HEARTBEAT_MS;
  return Math.min(Math.max(askedMs, HEARTBEAT_MS_MIN), HEARTBEAT_MS_MAX);
}

export function patienceMsOf(spec: ClusterSpec | undefined): number {
  return heartbeatMsOf(spec) * PATIENCE_HEARTBEATS;
}
