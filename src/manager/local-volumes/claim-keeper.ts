/** Keeps each slot's claim on a local volume with the task that writes it. The scheduler returns new tasks there. */

import type { Clock } from "../../base/clock.ts";
import { onceForEach } from "../../base/data/memo.ts";
import { Reconciler, type Startable } from "../../base/lifecycle.ts";
import type { Logger } from "../../base/logger.ts";
import { nodeStateOf } from "../../shared/cluster/nodes/node-state.ts";
import type { Task } from "../../shared/cluster/objects.ts";
import { isWanted } from "../../shared/cluster/tasks/task-lifecycle.ts";
import {
  followedVolumesOf,
  hasCopy,
  hasDirectories,
  listedOn,
} from "../../shared/cluster/volumes/local-volumes.ts";
import type { Change, Store, Transaction } from "../store/store.ts";
import { withRequiredVolumes } from "./closed-copies.ts";
import { dismiss } from "./dismissals.ts";
import { hasJobWritten } from "./job-claims.ts";
import { isOnItsWay, isUsing, isWriting, planClaims } from "./plan-claims.ts";
import { laterNodeOf } from "./rejoined-hosts.ts";
import { callReaders, updateSpareCopies } from "./spare-copies.ts";
import { claimRecordedBinds } from "./unclaimed-binds.ts";
import { putClaims, putSpare } from "./volume-claim-writes.ts";
import { placedClaims } from "./volume-claims.ts";

export interface ClaimKeeperComponents {
  readonly store: Store;
  readonly clock: Clock;
  readonly log: Logger;
}

export class ClaimKeeper implements Startable {
  readonly #store: Store;
  readonly #reconciler: Reconciler;
  #unsubscribe = () => {};
  #isFirst = true;

  constructor({ store, clock, log }: ClaimKeeperComponents) {
    this.#store = store;
    this.#reconciler = new Reconciler({
      clock,
      pass: async () => {
        await store.update((tx) => {
          const now = new Date(clock.now()).toISOString();
          if (this.#isFirst) claimRecordedBinds(tx);
          updateSpareCopies(tx);
          const before = placedClaims(tx);
          putClaims(tx, planClaims(tx, { isFirst: this.#isFirst, now }));
          callReaders(tx, before, placedClaims(tx));
          retireEarlierNodes(tx);
          updateRequiredVolumes(tx);
        });
        this.#isFirst = false;
      },
      onError: (error) => log.error("cannot record where volumes are", { error }),
    });
  }

  start(): void {
    this.#unsubscribe = this.#store.subscribe(({ changes }) => {
      if (changes.some(concerns)) this.#reconciler.markDirty();
    });
    this.#reconciler.markDirty();
  }

  async stop(): Promise<void> {
    this.#unsubscribe();
    await this.#reconciler.stop();
  }
}

/** A host's earlier node never returns. So no slot waits for its tasks, and no task for the copies in its last list. */
function retireEarlierNodes(tx: Transaction): void {
  for (const old of tx.list("node").filter((each) => nodeStateOf(each).kind !== "ready")) {
    const again = laterNodeOf(tx, old);
    if (again === undefined) continue;
    for (const task of tx.tasksOfNode(old.id))
      if (isWanted(task) && followedVolumesOf(task).length > 0) dismiss(tx, task);
    for (const volume of listedOn(old))
      if (hasCopy(again, volume) === true) putSpare(tx, volume, old.id);
  }
}

/** A task that waits on its node starts when the user gives up the copy, or changes the policy. */
function updateRequiredVolumes(tx: Transaction): void {
  const changed = tx.list("node").flatMap((node) =>
    startingAmong(tx.tasksOfNode(node.id)).flatMap((task) => {
      const next = withRequiredVolumes(tx, task, node);
      return next === task ? [] : next;
    }),
  );
  for (const task of changed) tx.put("task", task);
}

const startingAmong = onceForEach((tasks: readonly Task[]) => tasks.filter(isOnItsWay));

function concerns(change: Change): boolean {
  if (change.kind === "node" || change.kind === "cluster") return true;
  if (change.kind === "service") {
    const { spec } = change.action === "update" ? change.old : change.object;
    // A damaged service may lack its spec.
    return spec?.taskTemplate?.containerSpec?.mounts !== undefined;
  }
  if (change.kind !== "task" || change.action !== "update") return false;
  if (!hasDirectories(change.object)) return false;
  return [isWanted, isOnItsWay, isUsing, isWriting, hasJobWritten].some(
    (is) => is(change.object) !== is(change.old),
  );
}
