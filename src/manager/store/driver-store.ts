/**
 * The store over any driver. Reads come from a replica in memory. Writes wait in a queue, and those that wait together
 * share one commit, with one transaction each.
 */
import { setImmediate } from "node:timers/promises";
import { AssertionFault } from "../../base/assert.ts";
import type { Clock } from "../../base/clock.ts";
import { messageOf, UnavailableError } from "../../base/errors.ts";
import type { Logger } from "../../base/logger.ts";
import type { Meters } from "../../base/metrics/meters.ts";
import { Serial } from "../../base/serial.ts";
import { CHANGES_PER_PASS, passBudget } from "../../base/time-budget.ts";
import { weightOf, writtenObjects } from "./batches.ts";
import { RevisionConflict, type StoreDriver, type StoredState, type Write } from "./driver.ts";
import { Replica } from "./replica.ts";
import type { Change, SecretBox, Snapshot, Store, StoreEvent, Transaction } from "./store.ts";
import { StoreCopy, type StoreSuccessor } from "./store-copy.ts";
import type { StoreKeys } from "./store-keys.ts";
import { StoreTransaction } from "./transaction.ts";

export interface DriverStoreComponents {
  readonly driver: StoreDriver;
  readonly clock: Clock;
  readonly log: Logger;
  readonly meters?: Meters | undefined;
  /** Encrypt the copies of a store with autolock. */
  readonly keys?: StoreKeys | undefined;
}

/**
 * Transactions in one commit. A commit also ends after transactions that took long or changed much, and the others follow
 * in another turn of the event loop.
 */
const GROUP_SIZE_MAX = 256;
/** Attempts to commit one group while others write too. Its callers then get a temporary error. */
const CONFLICTS_MAX = 16;

/** A repeated identical failure is logged at most this often. */
const FAILED_AGAIN_MS = 60_000;

interface Pending {
  readonly write: (tx: Transaction) => unknown;
  readonly resolve: (value: unknown) => void;
  readonly reject: (error: unknown) => void;
}

interface Decided {
  readonly pending: Pending;
  readonly value: unknown;
  readonly step: { readonly event: StoreEvent; readonly replica: Replica } | undefined;
}

export class DriverStore implements Store {
  readonly secrets: SecretBox;
  #driver: StoreDriver;
  readonly #clock: Clock;
  readonly #log: Logger;
  readonly #meters: Meters | undefined;
  readonly #keys: StoreKeys | undefined;
  readonly #listeners = new Set<(event: StoreEvent) => void>();
  /** Work on the whole database. A move would copy values with a key that a reseal beside it makes obsolete. */
  readonly #upkeep = new Serial();
  #secrets: Map<string, string>;
  #unwatch: () => void;
  #replica: Replica;
  #queue: Pending[] = [];
  /** Work that must not run during a commit. */
  #jobs: (() => Promise<void>)[] = [];
  #flushing: Promise<void> | undefined;
  #behind = false;
  #closed = false;
  /** The last commit's failure. Undefined after a success. */
  #lastFailure: { readonly error: string; readonly loggedAt: number } | undefined;

  constructor(
    components: DriverStoreComponents,
    stored: StoredState,
    secrets: ReadonlyMap<string, string>,
  ) {
    this.#driver = components.driver;
    this.#clock = components.clock;
    this.#log = components.log;
    this.#meters = components.meters;
    this.#keys = components.keys;
    this.#replica = replicaOf(stored);
    this.#secrets = new Map(secrets);
    this.secrets = this.#secretBox();
    this.#unwatch = this.#follow(components.driver);
  }

  #follow(driver: StoreDriver): () => void {
    const unwatch = driver.watch?.(() => {
      this.#behind = true;
      this.#wake();
    });
    return unwatch ?? (() => {});
  }

  view(): Snapshot {
    return this.#replica;
  }

  get keys(): StoreKeys | undefined {
    return this.#keys;
  }

  update<T>(write: (tx: Transaction) => T): Promise<T> {
    if (this.#closed) return Promise.reject(new UnavailableError("the cluster store is closed"));
    const askedAt = this.#clock.monotonic();
    return new Promise<T>((resolve, reject) => {
      const done = (value: unknown) => {
        this.#meters?.commit.observe(this.#clock.monotonic() - askedAt);
        resolve(value as T);
      };
      this.#queue.push({ write, resolve: done, reject });
      this.#wake();
    });
  }

  subscribe(listener: (event: StoreEvent) => void): () => void {
    // A wrapper for each call, so that a function subscribed twice is called twice and can be unsubscribed once.
    const own = (event: StoreEvent) => listener(event);
    this.#listeners.add(own);
    return () => void this.#listeners.delete(own);
  }

  /**
   * Continues on another driver with the same content. Writers wait only for the last changes. `commit` records the
   * move. If it fails, the store stays on its driver.
   */
  moveTo(next: StoreSuccessor, commit: () => void): Promise<void> {
    return this.#upkeep.run(() => this.#moveTo(next, commit));
  }

  async #moveTo(next: StoreSuccessor, commit: () => void): Promise<void> {
    const copy = new StoreCopy(this, next);
    try {
      await copy.copyAll();
      await this.#alone(async () => {
        const secrets = new Map(await this.#driver.readSecrets());
        await copy.finish(secrets);
        commit();
        this.#secrets = secrets;
        const before = this.#driver;
        this.#unwatch();
        this.#driver = next;
        this.#unwatch = this.#follow(next);
        await before.close();
      });
    } finally {
      copy.stop();
    }
  }

  async copyTo(directory: string): Promise<void> {
    const codec = this.#keys?.copyTo(directory);
    const [replica, secrets] = [this.#replica, new Map(await this.#driver.readSecrets())];
    const { writeCopy } = await import("./write-copy.ts");
    await writeCopy(directory, replica, secrets, codec);
  }

  /** Writes each value again that is not encrypted with the current key. */
  reseal(): Promise<void> {
    return this.#upkeep.run(async () => {
      // A commit in progress may have values with the earlier key.
      await this.#alone(async () => {});
      await this.#driver.reseal?.();
    });
  }

  dropFreePages(signal: AbortSignal): Promise<void> {
    return this.#upkeep.run(async () => await this.#driver.dropFreePages?.(signal));
  }

  async close(): Promise<void> {
    if (this.#closed) return;
    this.#closed = true;
    this.#unwatch();
    await this.#flushing;
    await this.#driver.close();
  }

  #wake(): void {
    this.#flushing ??= this.#flush();
  }

  /** Runs the job between two commits. */
  #alone(job: () => Promise<void>): Promise<void> {
    return new Promise((resolve, reject) => {
      this.#jobs.push(() => job().then(resolve, reject));
      this.#wake();
    });
  }

  async #flush(): Promise<void> {
    while (this.#queue.length > 0 || this.#behind || this.#jobs.length > 0) {
      // Waits for another turn of the event loop. The writes of one turn then share a commit, and sockets are served
      // between two commits.
      await setImmediate();
      await this.#jobs.shift()?.();
      const group = this.#queue.splice(0, GROUP_SIZE_MAX);
      try {
        await this.#commit(group);
      } catch (error) {
        if (error instanceof AssertionFault) throw error;
        this.#logFailure(error, group.length);
        for (const pending of group) pending.reject(error);
      }
    }
    // Not in a `finally`: a caller that writes again at once has to start a new flush.
    this.#flushing = undefined;
  }

  /** On a full disk every write fails with the same error, which is logged once a minute. */
  #logFailure(error: unknown, writes: number): void {
    const [text, now] = [messageOf(error), this.#clock.monotonic()];
    if (this.#lastFailure?.error === text && now - this.#lastFailure.loggedAt < FAILED_AGAIN_MS)
      return;
    this.#lastFailure = { error: text, loggedAt: now };
    this.#log.error("store commit failed", { error, writes });
  }

  async #commit(group: readonly Pending[]): Promise<void> {
    for (let attempt = 0; attempt < CONFLICTS_MAX; attempt++) {
      if (this.#behind) await this.#catchUp();
      const decided = this.#decide(group);
      const steps = decided.flatMap(({ step }) => (step === undefined ? [] : [step]));
      try {
        if (steps.length > 0) {
          await this.#driver.commit(
            steps.map(({ event }) => event),
            this.#replica.revision,
          );
          this.#lastFailure = undefined;
        }
      } catch (error) {
        if (!(error instanceof RevisionConflict)) throw error;
        this.#behind = true;
        continue;
      }
      for (const { replica, event } of steps) this.#publish(replica, event);
      for (const { pending, value } of decided) pending.resolve(value);
      this.#queue.unshift(...group.slice(decided.length));
      return;
    }
    throw new UnavailableError("too many managers write to the cluster store at once: try again");
  }

  /**
   * Runs each write on the result of the earlier ones, as far as there is time. A write that throws is rejected after the
   * others are committed.
   */
  #decide(group: readonly Pending[]): Decided[] {
    const decided: Decided[] = [];
    const now = new Date(this.#clock.now()).toISOString();
    const isOutOfTime = passBudget(this.#clock);
    let head = this.#replica;
    let room = CHANGES_PER_PASS;
    for (const pending of group) {
      if (decided.length > 0 && (room <= 0 || isOutOfTime())) break;
      const transaction = new StoreTransaction(head, now);
      try {
        const value = pending.write(transaction);
        const step = transaction.end();
        if (step !== undefined) {
          this.#driver.check?.(step.event.changes);
          head = step.replica;
          room -= weightOf(writtenObjects(step.event.changes));
        }
        decided.push({ pending, value, step });
      } catch (error) {
        if (error instanceof AssertionFault) throw error;
        transaction.end();
        const rejection = Promise.reject(error);
        rejection.catch(() => {});
        decided.push({ pending, value: rejection, step: undefined });
      }
    }
    return decided;
  }

  async #catchUp(): Promise<void> {
    this.#behind = false;
    const events = await this.#driver.history?.(this.#replica.revision);
    for (const { revision, changes: writes } of events ?? []) {
      const changes = writes.flatMap((write) => changeOf(write, this.#replica));
      const replica = changes.reduce((each, change) => each.apply(change), this.#replica);
      this.#publish(replica.atRevision(revision), { revision, changes });
    }
  }

  #secretBox(): SecretBox {
    return {
      get: (name) => this.#driver.secretNow?.(name) ?? this.#secrets.get(name),
      set: (name, value) =>
        this.#alone(async () => {
          await this.#driver.writeSecret(name, value);
          this.#secrets.set(name, value);
        }),
    };
  }

  #publish(replica: Replica, event: StoreEvent): void {
    this.#replica = replica;
    for (const listener of this.#listeners) {
      try {
        listener(event);
      } catch (error) {
        // A listener cannot undo the commit. An error in it is a programmer error.
        queueMicrotask(() => {
          throw error;
        });
      }
    }
  }
}

/** Empty for the removal of an object that the snapshot does not have. */
function changeOf({ action, kind, object }: Write, before: Snapshot): Change[] {
  const old = before.get(kind, object.id);
  if (action === "remove")
    return old === undefined ? [] : [{ action, kind, object: old } as Change];
  if (old === undefined) return [{ action: "create", kind, object } as Change];
  return [{ action: "update", kind, object, old } as Change];
}

function replicaOf(stored: StoredState): Replica {
  let replica = Replica.empty();
  for (const { kind, object } of stored.objects) replica = replica.with(kind, object);
  return replica.atRevision(stored.revision);
}
