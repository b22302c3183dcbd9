/**
 * Records in the store that tasks are released, before they get their order to stop. A later leader reads this, so it sends
 * no client to a task that may have its stop signal.
 *
 * A task can become its service's last one during the write, and get clients again. So a released task still needs its delay.
 */
import type { Clock } from "../../base/clock.ts";
import type { TaskID } from "../../base/ids.ts";
import { Reconciler } from "../../base/lifecycle.ts";
import type { Logger } from "../../base/logger.ts";
import { hasEnded } from "../../shared/cluster/tasks/task-lifecycle.ts";
import { batchesOf } from "../store/batches.ts";
import type { Store, Transaction } from "../store/store.ts";

export interface ReleaseWriterComponents {
  readonly store: Store;
  readonly clock: Clock;
  readonly log: Logger;
}

export class ReleaseWriter {
  readonly #store: Store;
  readonly #loop: Reconciler;
  #due: readonly TaskID[] = [];
  #isStopped = false;

  constructor({ store, clock, log }: ReleaseWriterComponents) {
    this.#store = store;
    this.#loop = new Reconciler({
      clock,
      pass: () => this.#write(),
      onError: (error) => log.warn("tasks cannot stop until the store accepts writes", { error }),
    });
  }

  /** Replaces the tasks that wait for their record. A failed write is repeated. */
  setDue(taskIDs: readonly TaskID[]): void {
    this.#due = taskIDs;
    if (taskIDs.length > 0) this.#loop.markDirty();
  }

  stop(): Promise<void> {
    this.#isStopped = true;
    return this.#loop.stop();
  }

  async #write(): Promise<void> {
    const view = this.#store.view();
    for (const batch of batchesOf(this.#due, (taskID) => view.get("task", taskID))) {
      if (this.#isStopped) return;
      await this.#store.update((tx) => recordReleases(tx, batch));
    }
  }
}

export function recordReleases(tx: Transaction, taskIDs: readonly TaskID[]): void {
  for (const taskID of taskIDs) {
    const task = tx.get("task", taskID);
    // The restart policy takes the last write of an ended task for the time of its end.
    if (task !== undefined && !hasEnded(task)) tx.put("task", { ...task, isReleased: true });
  }
}
