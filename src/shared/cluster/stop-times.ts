/** How long a task's stop may take: first for its connections, then for the task itself. */
import { millisecondsOf, parseDuration } from "../../base/text/duration.ts";
import type { Task } from "./objects.ts";
import { DEFAULT_STOP_GRACE_MS } from "./service-defaults.ts";
import {
  DRAIN_IDLE_LABEL,
  DRAIN_TIMEOUT_LABEL,
  IDLE_RULES,
  type IdleRule,
} from "./service-labels.ts";

export function stopGraceMsOf(task: Task): number {
  const grace = task.spec.containerSpec.stopGracePeriod;
  return grace === undefined ? DEFAULT_STOP_GRACE_MS : millisecondsOf(grace);
}

/** How long the connections of a stopping task may continue: the service's label, or the stop grace period. */
export function drainTimeoutMsOf(task: Task): number {
  const label = task.serviceAnnotations.labels[DRAIN_TIMEOUT_LABEL];
  return parseDuration(label ?? "") ?? stopGraceMsOf(task);
}

/** How long others wait for a stop, in addition to the time that the task may take. Then they continue anyway. */
const STOP_TIMEOUT_MS = 60_000;

/** The longest time that another task waits for this one to stop. */
export function stopMsMaxOf(task: Task): number {
  return drainTimeoutMsOf(task) + stopGraceMsOf(task) + STOP_TIMEOUT_MS;
}

/** Which of its connections a stopping task need not wait for. */
export function idleRuleOf(task: Task): IdleRule {
  const label = task.serviceAnnotations.labels[DRAIN_IDLE_LABEL];
  return IDLE_RULES.find((rule) => rule === label) ?? "http";
}
