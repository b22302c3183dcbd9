/**
 * With autolock, removes from a manager's files what was stored without encryption. Databases keep earlier values in
 * their logs and free pages. Each manager cleans its own files, when autolock is turned on and at each start.
 */
import { readdirSync } from "node:fs";
import { join } from "node:path";
import type { Clock } from "../../base/clock.ts";
import { readIfPresent, removeFile, writeFileAtomic } from "../../base/disk/files.ts";
import { Reconciler, type Startable } from "../../base/lifecycle.ts";
import type { Logger } from "../../base/logger.ts";
import type { ReplicatedStore } from "../../manager/etcd/replicated-store.ts";
import { etcdDirectory } from "../../manager/etcd/store-backend-file.ts";
import type { DriverStore } from "../../manager/store/driver-store.ts";
import { hasPlainValues } from "../../manager/store/plain-values.ts";
import type { StoreKeys } from "../../manager/store/store-keys.ts";

/** The file with the ID of the key for which the database was last written anew. */
const CLEANED = "cleaned";
/** The names of stores that `weft repair` and migrations leave beside the store. */
const LEFT_OVER = /^(?:damaged-|repaired$|cluster\.sqlite\.format-)/;
const RETRY_MS = 30_000;

export interface StoreCleanerInit {
  /** The store's directory. */
  readonly directory: string;
  readonly store: DriverStore;
  readonly keys: StoreKeys;
  /** Undefined while the store is in SQLite. */
  readonly replicated: () => ReplicatedStore | undefined;
  readonly clock: Clock;
  readonly log: Logger;
}

export class StoreCleaner implements Startable {
  readonly #init: StoreCleanerInit;
  readonly #reconciler: Reconciler;
  readonly #stopped = new AbortController();
  #unsubscribe = () => {};

  constructor(init: StoreCleanerInit) {
    this.#init = init;
    this.#reconciler = new Reconciler({
      clock: init.clock,
      retryMs: RETRY_MS,
      pass: () => this.#clean(),
      onError: (error) =>
        init.log.warn("this manager's files may have secrets that are not encrypted", {
          error,
          retryMs: RETRY_MS,
        }),
    });
  }

  start(): void {
    this.#unsubscribe = this.#init.keys.onChanged(() => this.#reconciler.markDirty());
    this.#reconciler.markDirty();
  }

  async stop(): Promise<void> {
    this.#unsubscribe();
    this.#stopped.abort();
    await this.#reconciler.stop();
  }

  async #clean(): Promise<void> {
    const { unlockKey, isSettled, keys, current } = this.#init.keys.shared;
    // Until then the store has values with an earlier key, or with none.
    if (unlockKey === "" || !isSettled || keys.length > 1 || current === "") return;
    try {
      await this.#removeLeftOvers();
      await this.#dropFreePages(current);
      await this.#eraseInEtcd();
    } catch (error) {
      if (!this.#stopped.signal.aborted) throw error;
    }
  }

  async #removeLeftOvers(): Promise<void> {
    const { directory, log } = this.#init;
    for (const name of readdirSync(directory).filter((each) => LEFT_OVER.test(each))) {
      const path = join(directory, name);
      if (!(await hasPlainValues(path))) continue;
      removeFile(path);
      log.warn("autolock removed an earlier store that was not encrypted", { path });
    }
  }

  /** A free page may have a part of a value, which no search recognizes. So this is done once for each key. */
  async #dropFreePages(keyID: string): Promise<void> {
    const { directory, store } = this.#init;
    const path = join(directory, CLEANED);
    if (readIfPresent(path) === keyID) return;
    await store.dropFreePages(this.#stopped.signal);
    writeFileAtomic(path, keyID);
  }

  /** The search runs at each start, because a member that was behind gets its data from another one's files. */
  async #eraseInEtcd(): Promise<void> {
    const { directory, log } = this.#init;
    const { signal } = this.#stopped;
    const replicated = this.#init.replicated();
    if (replicated === undefined) return;
    if (!(await hasPlainValues(etcdDirectory(directory), signal))) return;
    log.warn("etcd's files have values that are not encrypted, and are written anew");
    await replicated.erasePlainValues(signal);
    log.info("all values in etcd's files are encrypted");
  }
}
