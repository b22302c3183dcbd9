/** Compares lists of a cluster's tasks. Pure. */
import { LabError } from "../../src/lab/errors.ts";
import type { TaskSeen } from "../control/cluster.ts";

/** The tasks that run and are wanted. */
export function serving(tasks: readonly TaskSeen[]): readonly TaskSeen[] {
  return tasks.filter(
    ({ state, desiredState }) => state === "running" && desiredState === "running",
  );
}

/** The number of tasks that served in the first list, and do not in the second. */
export function endedBetween(before: readonly TaskSeen[], after: readonly TaskSeen[]): number {
  const containers = new Set(serving(after).map(({ containerID }) => containerID));
  return serving(before).filter(({ containerID }) => !containers.has(containerID)).length;
}

/** Throws if an event has ended other tasks than its own, because its figures would include their replacement. */
export function requireEnded(ended: number, expected: number, event: string): void {
  if (ended === expected) return;
  throw new LabError(`${ended} tasks have ended in ${event}, instead of ${expected}`);
}
