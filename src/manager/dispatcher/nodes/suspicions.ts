/** The endpoints of one node that may have failed with it, and keep their connections for a time. Pure. */
import type { TaskID } from "../../../base/ids.ts";
import { lostAfterMs, RETURNED_MS_MAX } from "../../../shared/cluster/nodes/failure-times.ts";

export interface Suspicion {
  readonly condition: "unreachable" | "hung" | "returning";
  readonly until: number;
}

/** An entry stays when its endpoint answers again, because the store may have the node as down for a moment longer. */
export type Suspicions = ReadonlyMap<TaskID, Suspicion>;

export function withSuspected(
  known: Suspicions,
  taskIDs: Iterable<TaskID>,
  condition: Suspicion["condition"],
  now: number,
): Suspicions {
  const until = now + (condition === "returning" ? RETURNED_MS_MAX : lostAfterMs(condition));
  return new Map([...known, ...Array.from(taskIDs, (id) => [id, { condition, until }] as const)]);
}

export function withoutEnded(known: Suspicions, ended: ReadonlySet<string>): Suspicions {
  return new Map([...known].filter(([taskID]) => !ended.has(taskID)));
}

export function withoutExpired(known: Suspicions, now: number): Suspicions {
  return new Map([...known].filter(([, { until }]) => now < until));
}

/** Infinite without suspicions. */
export function nextExpiry(known: Suspicions): number {
  return Math.min(...Array.from(known.values(), ({ until }) => until));
}
