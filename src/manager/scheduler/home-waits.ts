/** How long a pending task waits for the nodes with its volumes, before it starts elsewhere without its data. */

import { LABELS } from "../../shared/cluster/labels/label-table.ts";
import type { Node, Task } from "../../shared/cluster/objects.ts";
import { DEFAULT_WAIT, failoverMsOf } from "../../shared/cluster/tasks/failover.ts";
import { stopMsMaxOf } from "../../shared/cluster/tasks/stop-times.ts";
import { hasLeft, isOver, isWanted } from "../../shared/cluster/tasks/task-lifecycle.ts";
import { staysWithVolumes } from "../../shared/cluster/volumes/local-volumes.ts";
import type { Snapshot } from "../store/store.ts";

/** The wait for these nodes, none of which takes the task at present. */
export function homeWaitMsOf(snapshot: Snapshot, task: Task, homes: readonly Node[]): number {
  const { labels } = task.serviceAnnotations;
  if (staysWithVolumes(labels)) return Number.POSITIVE_INFINITY;
  const expected = homes.filter((node) => !hasLeft(node) && node.spec.availability !== "drain");
  if (expected.length === 0) return 0;
  // A stopping task may hold the port or the memory that this one needs.
  const stopMs = expected
    .filter(({ status, spec }) => status.state === "ready" && spec.availability === "active")
    .flatMap(({ id }) => snapshot.tasksOfNode(id))
    .filter((other) => !isWanted(other) && !isOver(other))
    .reduce((longest, other) => Math.max(longest, stopMsMaxOf(other)), 0);
  // The orchestrator has waited before it moved the slot.
  if (task.orchestration?.origin === "move" && failoverMsOf(task) > 0) return stopMs;
  return Math.max(stopMs, (LABELS.failover.of(labels) ?? DEFAULT_WAIT).ms);
}

/** The waits of pending tasks, by the monotonic clock. Each leader measures them anew. */
export class HomeWaits {
  readonly #waits = new Map<string, { readonly sinceMs: number; readonly untilMs: number }>();

  /** The wait begins with the first call for a task. */
  isOver(taskID: string, waitMs: number, monotonicMs: number): boolean {
    const sinceMs = this.#waits.get(taskID)?.sinceMs ?? monotonicMs;
    this.#waits.set(taskID, { sinceMs, untilMs: sinceMs + waitMs });
    return sinceMs + waitMs <= monotonicMs;
  }

  /** The next end of a wait after this time. Infinite without one. */
  nextEndAfter(monotonicMs: number): number {
    return [...this.#waits.values()]
      .filter(({ untilMs }) => untilMs > monotonicMs)
      .reduce((next, { untilMs }) => Math.min(next, untilMs), Number.POSITIVE_INFINITY);
  }

  forget(taskID: string): void {
    this.#waits.delete(taskID);
  }
}
