/** The leader's loop for `weft snapshot`. It does one thing at a time, and a restore interrupts the others. */
import type { Duplex } from "node:stream";
import type { Clock, Timer } from "../../base/clock.ts";
import { defined } from "../../base/data/defined.ts";
import { messageOf } from "../../base/errors.ts";
import { Reconciler, type Startable } from "../../base/lifecycle.ts";
import type { Logger } from "../../base/logger.ts";
import {
  changesRestores,
  changesSnapshotSettings,
  putRestores,
  putSnapshotResults,
  type RepositoryAccess,
  type Restore,
  restoresIn,
  type SnapshotResults,
  type SnapshotSettings,
  scheduledMs,
  snapshotResults,
  snapshotSettings,
  unfinishedRestores,
} from "../store/records/snapshot-records.ts";
import type { Snapshot, Store } from "../store/store.ts";
import type { SnapshotHead } from "./catalog.ts";
import type { Job } from "./node-files.ts";
import { type OpenRepository, RepositoryLockedError } from "./repository.ts";
import { changeRestore, doubtRestores, isAbandoned } from "./restore-writes.ts";
import { runRestore } from "./run-restore.ts";
import { type BackUpState, newHead, takeSnapshot } from "./take-snapshot.ts";

const HOUR_MS = 3_600_000;
/** The time after which a snapshot is repeated if the repository has failed. */
const RETRY_MS = HOUR_MS;
const WEEK_MS = 7 * 24 * HOUR_MS;
/** The interval of checks. It is a little less than a week, so that the check follows the same night's snapshot each time. */
const CHECK_MS = WEEK_MS - 6 * HOUR_MS;
/** The longest wait for the schedule's next time, because the host's clock can jump. */
const LOOK_MS_MAX = 60_000;

export interface SnapshotsComponents {
  readonly store: Store;
  readonly clock: Clock;
  readonly log: Logger;
  readonly openRepository: OpenRepository;
  readonly reachFiles: (nodeID: string) => Duplex;
  readonly backUpState: BackUpState;
  /** The store may come from a backup, so a restore in it may have ended long ago. */
  readonly mayBeOld: boolean;
}

/** When the next snapshot begins. */
export function dueMs(settings: SnapshotSettings, results: SnapshotResults): number {
  const { last } = results;
  if (settings.requests > (last?.requests ?? 0)) return 0;
  const retryMs = last?.error === undefined ? Infinity : last.endedAtMs + RETRY_MS;
  return Math.min(scheduledMs(settings, results), retryMs);
}

export class Snapshots implements Startable {
  readonly #components: SnapshotsComponents;
  readonly #reconciler: Reconciler;
  /** The present pass, with the change that ends it. */
  #work: { readonly end: AbortController; readonly isOver: (it: Snapshot) => boolean } | undefined;
  /** The restores that this leader must not continue. */
  #doubted: readonly string[] = [];
  #timer: Timer | undefined;
  #unsubscribe = () => {};

  constructor(components: SnapshotsComponents) {
    const { clock, log } = components;
    this.#components = components;
    this.#reconciler = new Reconciler({
      clock,
      retryMs: LOOK_MS_MAX,
      pass: () => this.#pass(),
      onError: (error) => log.error("cannot record a snapshot or a restore", { error }),
    });
  }

  start(): void {
    const { store, mayBeOld } = this.#components;
    if (mayBeOld) this.#doubted = unfinishedRestores(store.view()).map(({ id }) => id);
    this.#unsubscribe = store.subscribe(({ changes }) => {
      if (!changes.some((it) => changesSnapshotSettings(it) || changesRestores(it))) return;
      if (this.#work?.isOver(store.view())) this.#work.end.abort();
      this.#reconciler.markDirty();
    });
    if (snapshotSettings(store.view()) ?? restoresIn(store.view())[0]) this.#reconciler.markDirty();
  }

  async stop(): Promise<void> {
    this.#unsubscribe();
    const stopped = this.#reconciler.stop();
    this.#work?.end.abort();
    await stopped;
    this.#timer?.cancel();
  }

  /** The means for a request of the API, which ends with the signal. */
  jobFor(access: RepositoryAccess, signal: AbortSignal): Job {
    const { store, clock, reachFiles, openRepository } = this.#components;
    return { store, clock, reachFiles, signal, repository: openRepository(access, signal) };
  }

  async #pass(): Promise<void> {
    const { store, clock } = this.#components;
    this.#timer?.cancel();
    if (this.#doubted.length > 0) await store.update((tx) => doubtRestores(tx, this.#doubted));
    this.#doubted = [];
    const snapshot = store.view();
    const [settings, restore] = [snapshotSettings(snapshot), runningRestore(snapshot)];
    let waitMs = LOOK_MS_MAX;
    if (settings !== undefined) {
      if (restore !== undefined)
        return await this.#run(
          settings,
          () => false,
          (job) => this.#restore(job, restore),
        );
      const results = snapshotResults(snapshot);
      const isOver = (now: Snapshot) =>
        snapshotSettings(now)?.repository !== settings.repository || !!runningRestore(now);
      waitMs = dueMs(settings, results) - clock.now();
      if (waitMs <= 0)
        return await this.#run(settings, isOver, (job) => this.#snapshot(job, settings));
      // A schedule may have longer gaps than a week.
      if (clock.now() - (results.upkeepAtMs ?? Infinity) >= WEEK_MS)
        return await this.#run(settings, isOver, (job) =>
          this.#keepUp(job, newHead(job, "regular")),
        );
    } else if (unfinishedRestores(snapshot).length === 0) return;
    const look = () => this.#reconciler.markDirty();
    this.#timer = clock.timer("snapshots", Math.min(waitMs, LOOK_MS_MAX), look);
    if (!unfinishedRestores(snapshot).some((it) => isAbandoned(snapshot, it))) return;
    await store.update((tx) => {
      const kept = restoresIn(tx).filter((it) => !isAbandoned(tx, it));
      putRestores(tx, kept);
    });
  }

  /** Runs one piece of work. Interrupted work leaves no result, so it is due again. */
  async #run(
    settings: SnapshotSettings,
    isOver: (snapshot: Snapshot) => boolean,
    work: (job: Job) => Promise<void>,
  ): Promise<void> {
    const end = new AbortController();
    this.#work = { end, isOver };
    try {
      await work(this.jobFor(settings, end.signal));
    } catch (error) {
      if (!end.signal.aborted) throw error;
    } finally {
      end.abort();
      this.#work = undefined;
    }
    this.#reconciler.markDirty();
  }

  async #restore(job: Job, restore: Restore): Promise<void> {
    const { store, log } = this.#components;
    const fields = { of: restore.name, snapshot: restore.snapshotID };
    try {
      await runRestore(job, restore);
      log.info("restored a snapshot", fields);
    } catch (error) {
      job.signal.throwIfAborted();
      log.warn("a restore has failed", { ...fields, error });
      const state = { kind: "failed", error: messageOf(error) } as const;
      await store.update((tx) => changeRestore(tx, restore.id, () => ({ state })));
    }
  }

  async #snapshot(job: Job, { requests }: SnapshotSettings): Promise<void> {
    const { clock, log, backUpState } = this.#components;
    const head = newHead(job, "regular");
    const taken = await takeSnapshot(job, head, backUpState);
    const { error, failures } = taken;
    const isComplete = error === undefined && failures.length === 0;
    const last = { ...taken, id: head.id, startedAtMs: head.timeMs, requests };
    await this.#record(job, (results) => ({
      ...results,
      last: { ...last, endedAtMs: clock.now() },
      ...defined({ completeAtMs: isComplete ? head.timeMs : undefined }),
    }));
    const fields = { snapshot: head.id, volumes: taken.volumes, pauseMs: taken.pauseMs };
    if (isComplete) log.info("took a snapshot", fields);
    else log.warn("a snapshot is incomplete", { ...fields, reason: error ?? failures[0]?.reason });
    if (error === undefined) await this.#keepUp(job, head);
  }

  /** Expires old snapshots, and checks the repository if that is due. */
  async #keepUp(job: Job, { cluster, timeMs }: SnapshotHead): Promise<void> {
    const { checkedAtMs, upkeepError: earlier } = snapshotResults(job.store.view());
    let outcome: Pick<SnapshotResults, "checkedAtMs" | "upkeepError"> = {};
    try {
      await job.repository.unlock();
      // Nothing is removed from a damaged repository.
      if (timeMs - (checkedAtMs ?? -Infinity) >= CHECK_MS) {
        await job.repository.check();
        outcome = { checkedAtMs: timeMs };
      }
      await job.repository.expire(cluster);
    } catch (error) {
      job.signal.throwIfAborted();
      // The lock of a dead leader or of another cluster passes, so it is a problem only after a second week.
      const sinceMs = checkedAtMs ?? snapshotSettings(job.store.view())?.sinceMs ?? 0;
      const isPassing = error instanceof RepositoryLockedError && timeMs - sinceMs < 2 * WEEK_MS;
      outcome = { ...outcome, ...defined({ upkeepError: isPassing ? earlier : messageOf(error) }) };
    }
    await this.#record(job, ({ upkeepError: _ended, ...results }) => ({
      ...results,
      ...outcome,
      upkeepAtMs: timeMs,
    }));
  }

  async #record({ store, signal }: Job, change: (it: SnapshotResults) => SnapshotResults) {
    await store.update((tx) => {
      signal.throwIfAborted();
      putSnapshotResults(tx, change(snapshotResults(tx)));
    });
  }
}

function runningRestore(snapshot: Snapshot): Restore | undefined {
  return restoresIn(snapshot).find(({ state }) => state.kind === "running");
}
