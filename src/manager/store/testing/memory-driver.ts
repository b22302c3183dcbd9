/**
 * A driver without a disk, for tests and simulations. Several stores can share it, as several managers share a
 * replicated one. Only the first of two simultaneous commits succeeds.
 */

import { assert } from "../../../base/assert.ts";
import {
  RevisionConflict,
  type StoreDriver,
  type StoredObject,
  type StoredState,
} from "../driver.ts";
import type { Kind, ObjectsByKind, Revision, StoreEvent } from "../store.ts";

/** Transactions that a store may be behind. */
const LOG_MAX = 1_000;

export class MemoryDriver implements StoreDriver {
  readonly #objects = new Map<string, StoredObject>();
  readonly #secrets = new Map<string, string>();
  readonly #watchers = new Set<() => void>();
  #log: StoreEvent[] = [];
  #revision: Revision = 0;

  /** The result of `load`, for synchronous callers. */
  get state(): StoredState {
    return { revision: this.#revision, objects: [...this.#objects.values()] };
  }

  async load(): Promise<StoredState> {
    return this.state;
  }

  async commit(transactions: readonly StoreEvent[], base: Revision): Promise<void> {
    if (base !== this.#revision) throw new RevisionConflict();
    for (const event of transactions) {
      for (const { action, kind, object } of event.changes) {
        const key = `${kind}/${object.id}`;
        if (action === "remove") this.#objects.delete(key);
        else this.#objects.set(key, stored(kind, object));
      }
      this.#log.push(event);
      this.#revision = event.revision;
    }
    // Removes many events at once, so that a commit does not copy the log.
    if (this.#log.length > 2 * LOG_MAX) this.#log = this.#log.slice(-LOG_MAX);
    for (const watcher of this.#watchers) watcher();
  }

  async history(revision: Revision): Promise<readonly StoreEvent[]> {
    if (revision >= this.#revision) return [];
    const oldest = this.#log[0]?.revision ?? this.#revision + 1;
    assert(revision + 1 >= oldest, "a store is too far behind its memory");
    return this.#log.slice(revision + 1 - oldest);
  }

  watch(listener: () => void): () => void {
    this.#watchers.add(listener);
    return () => void this.#watchers.delete(listener);
  }

  async readSecrets(): Promise<ReadonlyMap<string, string>> {
    return this.#secrets;
  }

  async writeSecret(name: string, value: string): Promise<void> {
    this.#secrets.set(name, value);
  }

  async close(): Promise<void> {}
}

function stored<K extends Kind>(kind: K, object: ObjectsByKind[K]): StoredObject {
  return { kind, object } as StoredObject;
}
