/** One damaged object costs no other object: it is reported and skipped. */
import type { Task } from "../../shared/cluster/objects.ts";
import type { Snapshot } from "../store/store.ts";

/** `subject` names the object for the log, as "service web". */
export type OnFault = (subject: string, error: unknown) => void;

/** The result of `make`, or `fallback` if it throws. Without `onFault` the error goes to the caller. */
export function guarded<T>(
  onFault: OnFault | undefined,
  subject: string,
  fallback: T,
  make: () => T,
): T {
  try {
    return make();
  } catch (error) {
    if (onFault === undefined) throw error;
    onFault(subject, error);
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
