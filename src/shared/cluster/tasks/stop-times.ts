/** How long a task's stop may take: first for its connections, then for the task itself. */
import { millisecondsOf } from "../../../base/text/duration.ts";
import { LABELS, type Setting } from "../labels/label-table.ts";
import type { Task } from "../objects.ts";
import { DEFAULT_STOP_GRACE_MS } from "../services/service-defaults.ts";

export function stopGraceMsOf(task: Task): number {
  const grace = task.spec.containerSpec.stopGracePeriod;
  return grace === undefined ? DEFAULT_STOP_GRACE_MS : millisecondsOf(grace);
}

/** How long the connections of a stopping task may continue: the service's label, or the stop grace period. */
export function drainTimeoutMsOf(task: Task): number {
  return LABELS.drainTimeout.of(task.serviceAnnotations.labels) ?? stopGraceMsOf(task);
}

/** Whether a label gives the whole drain timeout to all traffic, and not only to HTTP requests. */
export function waitsForStreams(task: Task): boolean {
  const timeoutMs = LABELS.drainTimeout.of(task.serviceAnnotations.labels);
  return timeoutMs !== undefined || idleRuleOf(task) === "none";
}

/** How long others wait for a stop, in addition to the time that the task may take. Then they continue anyway. */
const STOP_TIMEOUT_MS = 60_000;

/** The longest time that another task waits for this one to stop. */
export function stopMsMaxOf(task: Task): number {
  return drainTimeoutMsOf(task) + stopGraceMsOf(task) + STOP_TIMEOUT_MS;
}

/**
 * - `http`: idle connections do not delay the stop signal, and clients of HTTP/1 are asked to close theirs.
 * - `answered`: the same, and a connection is reset when its client has had an answer for a second.
 * - `none`: each connection delays the signal until it is closed.
 */
export type IdleRule = Setting<"drainIdle">;

/** Which of its connections a stopping task need not wait for. */
export function idleRuleOf(task: Task): IdleRule {
  return LABELS.drainIdle.of(task.serviceAnnotations.labels);
}
