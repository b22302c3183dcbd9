/** Replaces a task that waits on an empty bind mount, as soon as a node with its files can take it. */

import type { Clock } from "../../base/clock.ts";
import { Reconciler, type Startable } from "../../base/lifecycle.ts";
import type { Logger } from "../../base/logger.ts";
import type { Task } from "../../shared/cluster/objects.ts";
import { hasEnded, isWanted } from "../../shared/cluster/tasks/task-lifecycle.ts";
import { emptyBindOf } from "../local-volumes/bind-homes.ts";
import { dismiss, mayBeReplaced } from "../local-volumes/dismissals.ts";
import { placeOf } from "../local-volumes/task-place.ts";
import type { Change, Snapshot, Store } from "../store/store.ts";
import { FreedRoom } from "./freed-room.ts";

export interface BindRecallComponents {
  readonly store: Store;
  readonly clock: Clock;
  readonly log: Logger;
}

export class BindRecall implements Startable {
  readonly #store: Store;
  readonly #reconciler: Reconciler;
  #unsubscribe = () => {};
  #hasHeldTasks = false;

  constructor({ store, clock, log }: BindRecallComponents) {
    this.#store = store;
    this.#reconciler = new Reconciler({
      clock,
      pass: async () => {
        this.#hasHeldTasks = store.view().list("task").some(isHeld);
        if (!this.#hasHeldTasks) return;
        await store.update((tx) => {
          for (const task of tx.list("task").filter(isHeld))
            if (hasBetterNode(tx, task)) dismiss(tx, task);
        });
      },
      onError: (error) => log.error("cannot return tasks to their bind mounts", { error }),
    });
  }

  start(): void {
    this.#unsubscribe = this.#store.subscribe(({ changes }) => {
      if (changes.some((change) => this.#concerns(change))) this.#reconciler.markDirty();
    });
    this.#reconciler.markDirty();
  }

  async stop(): Promise<void> {
    this.#unsubscribe();
    await this.#reconciler.stop();
  }

  /** The end of any task may make room beside the files. */
  #concerns({ kind, action, object }: Change): boolean {
    if (kind !== "task") return kind === "node" && this.#hasHeldTasks;
    return isHeld(object) || (this.#hasHeldTasks && (action === "remove" || hasEnded(object)));
  }
}

function isHeld(task: Task): boolean {
  if (emptyBindOf(task) === undefined) return false;
  return isWanted(task) && mayBeReplaced(task) && task.orchestration?.isDismissed !== true;
}

function hasBetterNode(snapshot: Snapshot, task: Task): boolean {
  const place = placeOf(snapshot, task);
  if (place.kind !== "run") return false;
  const room = new FreedRoom(snapshot, ({ id }) => id !== task.id);
  const best = [place.nodes, ...place.fallbacks].find((nodes) =>
    nodes.some(({ id }) => room.fits({ ...task, nodeID: id })),
  );
  return best?.every(({ id }) => id !== task.nodeID) === true;
}
