/**
 * The interface of a store's database: durable objects and secrets, and the events of other writers. It is small, so that an embedded and
 * a replicated database can implement it. DriverStore does the rest for all drivers.
 */
import type { Change, Kind, ObjectsByKind, Revision, StoreEvent } from "./store.ts";

/** All objects at one revision. */
export interface StoredState {
  readonly revision: Revision;
  readonly objects: readonly StoredObject[];
}

export type StoredObject = {
  [K in Kind]: { readonly kind: K; readonly object: ObjectsByKind[K] };
}[Kind];

/** A change as a database reports it. The earlier object comes from the store's own replica. */
export type Write =
  | (StoredObject & { readonly action: "create" | "update" })
  | { readonly action: "remove"; readonly kind: Kind; readonly object: { readonly id: string } };

/** A transaction of another writer. */
export interface WrittenEvent {
  readonly revision: Revision;
  readonly changes: readonly Write[];
}

export interface StoreDriver {
  /** All objects at the newest revision. */
  load(): Promise<StoredState>;
  /** Throws if the database cannot take this transaction. The others of its commit are still written. */
  check?(changes: readonly Change[]): void;
  /**
   * Writes all transactions or none, and resolves when they are durable. Rejects with RevisionConflict, without a
   * write, if `base` is not the newest revision.
   */
  commit(transactions: readonly StoreEvent[], base: Revision): Promise<void>;
  /** The transactions after the store's revision, oldest first. Absent on a driver without other writers. */
  history?(revision: Revision): Promise<readonly WrittenEvent[]>;
  /** Calls `listener` when another process may have written. Returns the unsubscribe function. */
  watch?(listener: () => void): () => void;
  readSecrets(): Promise<ReadonlyMap<string, string>>;
  writeSecret(name: string, value: string): Promise<void>;
  /** Writes each value again that is not encrypted as the driver's keys say. */
  reseal?(): Promise<void>;
  /** Writes the database's file anew. Its free pages have parts of earlier values. */
  dropFreePages?(signal: AbortSignal): Promise<void>;
  /** The current value, for a driver with other writers. */
  secretNow?(name: string): string | undefined;
  close(): Promise<void>;
}

/** Another process has written first. The store reads its changes and repeats the transaction. */
export class RevisionConflict extends Error {
  override readonly name = "RevisionConflict";
}

/**
 * Whether the kind came after the store's first format. Stores have such objects apart from the others, so drivers must look
 * for them there.
 */
export function isLaterKind(kind: string): boolean {
  return kind === "volume";
}
