/** The store of a manager's API. Every manager reads, and only the leader writes. */

import type { Snapshot, Store, StoreEvent, Transaction } from "../../manager/store/store.ts";
import { NotLeaderError } from "../../shared/cluster/not-leader.ts";

export class LeaderOnlyStore implements Store {
  readonly #store: Store;
  readonly #isLeading: () => boolean;

  constructor(store: Store, isLeading: () => boolean) {
    this.#store = store;
    this.#isLeading = isLeading;
  }

  get secrets() {
    return this.#store.secrets;
  }

  view(): Snapshot {
    return this.#store.view();
  }

  async update<T>(write: (tx: Transaction) => T): Promise<T> {
    if (!this.#isLeading()) throw new NotLeaderError();
    return await this.#store.update(write);
  }

  subscribe(listener: (event: StoreEvent) => void): () => void {
    return this.#store.subscribe(listener);
  }

  copyTo(directory: string): Promise<void> {
    return this.#store.copyTo(directory);
  }

  close(): Promise<void> {
    return this.#store.close();
  }
}
