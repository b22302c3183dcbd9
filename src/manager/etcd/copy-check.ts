/**
 * Finds out whether this manager's copy of the store is wrong. It compares digests with the other managers, which is
 * cheap. After a difference it reads all objects from etcd, which decides. The leader is treated like any other manager.
 */
import { type Clock, type Timer } from "../../base/clock.ts";
import { UnavailableError } from "../../base/errors.ts";
import { inTurns } from "../../base/in-parts.ts";
import type { Startable } from "../../base/lifecycle.ts";
import type { Logger } from "../../base/logger.ts";
import type { Meters } from "../../base/metrics/meters.ts";
import type { Revision, Snapshot, Store } from "../store/store.ts";
import { type StoreDigest, sumOf } from "./digest.ts";

const PERIOD_MS = 60_000;
/** The time for this manager's copy to reach another one's revision. Then that comparison is left out. */
const CATCH_UP_MS_MAX = 5_000;
/** The revisions that another manager may be ahead. Then that comparison is left out too. */
const SNAPSHOTS_MAX = 2_000;

export interface CopyCheckInit {
  readonly store: Store;
  /** The other managers that are reachable. */
  readonly others: () => readonly string[];
  /** Calls `digest` on another manager. */
  readonly ask: (nodeID: string, revision: Revision) => Promise<StoreDigest>;
  /** Reads etcd's present objects. */
  readonly readDigest: () => Promise<StoreDigest>;
  /** Called once, when this manager's copy differs from etcd. */
  readonly onWrong: () => void;
  readonly clock: Clock;
  readonly log: Logger;
  readonly meters?: Pick<Meters, "comparisons" | "mismatches"> | undefined;
}

export class CopyCheck implements Startable {
  readonly #init: CopyCheckInit;
  #timer: Timer | undefined;
  #isStopped = false;

  constructor(init: CopyCheckInit) {
    this.#init = init;
  }

  start(): void {
    const { clock, log } = this.#init;
    if (this.#isStopped) return;
    this.#timer = clock.timer("digests", PERIOD_MS, () => {
      void this.check()
        .catch((error: unknown) => log.debug("etcd was not compared", { error }))
        .finally(() => this.start());
    });
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    this.#timer?.cancel();
  }

  /** This manager's digest, at this revision or a later one. */
  async digest(revision: Revision): Promise<StoreDigest> {
    await this.#reached(revision);
    return await this.#digestOf(this.#init.store.view());
  }

  async check(): Promise<void> {
    const { others, readDigest, onWrong, log, meters } = this.#init;
    const differing: string[] = [];
    for (const nodeID of others()) if (await this.#differsFrom(nodeID)) differing.push(nodeID);
    if (differing.length === 0) return;
    const isRight = await this.#equals(readDigest);
    if (this.#isStopped) return;
    if (isRight) {
      log.warn("other managers have a copy of the cluster's state that differs from etcd", {
        nodeIDs: differing,
      });
      return;
    }
    await this.stop();
    meters?.mismatches.add();
    onWrong();
  }

  async #differsFrom(nodeID: string): Promise<boolean> {
    const { ask, log, meters } = this.#init;
    try {
      const isSame = await this.#equals((revision) => ask(nodeID, revision));
      meters?.comparisons.add();
      return !isSame;
    } catch (error) {
      log.debug("a manager was not compared", { nodeID, error });
      return false;
    }
  }

  /**
   * Whether this manager's copy has the digest that `read` returns. That digest has the given revision or a later one,
   * so the snapshots in between are kept.
   */
  async #equals(read: (revision: Revision) => Promise<StoreDigest>): Promise<boolean> {
    const { store } = this.#init;
    const snapshots = new Map<Revision, Snapshot>();
    const keep = () => {
      if (snapshots.size < SNAPSHOTS_MAX) snapshots.set(store.view().revision, store.view());
    };
    keep();
    const unsubscribe = store.subscribe(keep);
    try {
      const { revision, sum } = await read(store.view().revision);
      await this.#reached(revision);
      const snapshot = snapshots.get(revision);
      if (snapshot === undefined) throw new UnavailableError(`no snapshot of revision ${revision}`);
      return (await this.#digestOf(snapshot)).sum === sum;
    } finally {
      unsubscribe();
    }
  }

  async #digestOf(snapshot: Snapshot): Promise<StoreDigest> {
    const sum = await inTurns(sumOf(snapshot), () => this.#isStopped);
    if (sum === undefined) throw new UnavailableError("this manager stops");
    return { revision: snapshot.revision, sum };
  }

  async #reached(revision: Revision): Promise<void> {
    const { store, clock } = this.#init;
    const isReached = () => store.view().revision >= revision;
    if (isReached()) return;
    const { promise, resolve } = Promise.withResolvers<void>();
    const unsubscribe = store.subscribe(() => {
      if (isReached()) resolve();
    });
    const timer = clock.timer("digest", CATCH_UP_MS_MAX, resolve);
    await promise;
    timer.cancel();
    unsubscribe();
    if (!isReached()) throw new UnavailableError(`this manager lacks revision ${revision}`);
  }
}
