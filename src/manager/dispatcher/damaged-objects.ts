/** One damaged object costs no other object: it is reported and skipped. */
import type { Task } from "../../shared/cluster/objects.ts";
import type { Snapshot } from "../store/store.ts";

/** `subject` names the object for the log, as "service web". */
export type OnDamage = (subject: string, error: unknown) => void;

/** The result of `make`, or `fallback` if it throws. Without `onDamage` the error goes to the caller. */
export function guarded<T>(
  onDamage: OnDamage | undefined,
  subject: string,
  fallback: T,
  make: () => T,
): T {
  try {
    return make();
  } catch (error) {
    if (onDamage === undefined) throw error;
    onDamage(subject, error);
    return fallback;
  }
}

/** The node's tasks without damaged ones, which `assignmentsOfNode` reports. */
export function readableTasksOfNode(snapshot: Snapshot, nodeID: string): readonly Task[] {
  return snapshot
    .tasksOfNode(nodeID)
    .filter(
      ({ status, networksAttachments }: Partial<Task>) =>
        status?.state !== undefined && networksAttachments !== undefined,
    );
}
