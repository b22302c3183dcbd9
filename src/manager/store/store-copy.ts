/** Copies a store to another driver while it is in use: first all objects, then the changes made meanwhile. */

import type { StoreDriver, StoredObject } from "./driver.ts";
import { type Change, KINDS, type Revision, type Store } from "./store.ts";

/** Changes that may be copied while writers wait. */
const CHANGES_WAITING_MAX = 50;
/** Each round copies the changes made during the previous one. After this many rounds the writers wait. */
const ROUNDS_MAX = 10;

/** A driver that can continue another one's store. */
export interface StoreSuccessor extends StoreDriver {
  /** Writes and removes objects before the store is in use. */
  copy(objects: readonly StoredObject[], removed: readonly StoredObject[]): Promise<void>;
  /** Completes the store at this revision. */
  begin(revision: Revision, secrets: ReadonlyMap<string, string>): Promise<void>;
}

export class StoreCopy {
  readonly #next: StoreSuccessor;
  readonly #store: Store;
  #changes: Change[] = [];
  #unsubscribe = () => {};

  constructor(store: Store, next: StoreSuccessor) {
    this.#store = store;
    this.#next = next;
  }

  /** When it resolves, only the last changes are missing. */
  async copyAll(): Promise<void> {
    const snapshot = this.#store.view();
    this.#unsubscribe = this.#store.subscribe(({ changes }) => this.#changes.push(...changes));
    for (const kind of KINDS) {
      const objects = snapshot.list(kind).map((object) => ({ kind, object }) as StoredObject);
      await this.#next.copy(objects, []);
    }
    for (let round = 0; round < ROUNDS_MAX && this.#changes.length > CHANGES_WAITING_MAX; round++) {
      await this.#copyChanges();
    }
  }

  /** Copies the last changes while writers wait. */
  async finish(secrets: ReadonlyMap<string, string>): Promise<void> {
    await this.#copyChanges();
    await this.#next.begin(this.#store.view().revision, secrets);
  }

  stop(): void {
    this.#unsubscribe();
  }

  async #copyChanges(): Promise<void> {
    const changes = this.#changes;
    this.#changes = [];
    const last = new Map(changes.map((change) => [`${change.kind}/${change.object.id}`, change]));
    const removed = [...last.values()].filter(({ action }) => action === "remove");
    const present = [...last.values()].filter(({ action }) => action !== "remove");
    await this.#next.copy(present, removed);
  }
}
