/** Keeps each slot's claim on a local volume with the task that writes it. The scheduler returns new tasks there. */

import type { Clock } from "../../base/clock.ts";
import { messageOf } from "../../base/errors.ts";
import { Reconciler, type Startable } from "../../base/lifecycle.ts";
import type { Logger } from "../../base/logger.ts";
import type { Task } from "../../shared/cluster/objects.ts";
import type { Change, Store } from "../store/store.ts";
import { hasJobWritten } from "./job-claims.ts";
import { isWriting, planClaims } from "./plan-claims.ts";
import { putClaims } from "./volume-claim-writes.ts";
import { claimsMadeBy } from "./volume-claims.ts";

export interface ClaimKeeperComponents {
  readonly store: Store;
  readonly clock: Clock;
  readonly log: Logger;
}

export class ClaimKeeper implements Startable {
  readonly #store: Store;
  readonly #reconciler: Reconciler;
  #unsubscribe = () => {};
  /** The first pass finds the tasks of an earlier version, whose users know which copy they run on. */
  #isFirst = true;

  constructor({ store, clock, log }: ClaimKeeperComponents) {
    this.#store = store;
    this.#reconciler = new Reconciler({
      clock,
      pass: async () => {
        await store.update((tx) => putClaims(tx, planClaims(tx, { isFirst: this.#isFirst })));
        this.#isFirst = false;
      },
      onError: (error) => log.error("cannot record where volumes are", { error: messageOf(error) }),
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

function concerns(change: Change): boolean {
  if (change.kind === "node") return true;
  if (change.kind !== "task" || change.action !== "update") return false;
  const isClaiming = (task: Task) =>
    (claimsMadeBy(task).length > 0 && isWriting(task)) || hasJobWritten(task);
  return isClaiming(change.object) !== isClaiming(change.old);
}
