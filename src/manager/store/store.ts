/**
 * The store's interface: the cluster's objects, with versions, transactions and events. Reads are synchronous snapshots
 * in memory. A write is durable before any reader sees it. The drivers (SQLite for one manager, etcd for several) are
 * below this interface, and one contract suite tests them all.
 */
import type {
  Attachment,
  Cluster,
  Config,
  Network,
  Node,
  Secret,
  Service,
  Task,
  Volume,
} from "../../shared/cluster/objects.ts";
import type { Difference, PersistentMap } from "./persistent-map.ts";

export interface ObjectsByKind {
  readonly cluster: Cluster;
  readonly node: Node;
  readonly service: Service;
  readonly task: Task;
  readonly network: Network;
  readonly secret: Secret;
  readonly config: Config;
  readonly attachment: Attachment;
  readonly volume: Volume;
}
export const KINDS = [
  "cluster",
  "node",
  "service",
  "task",
  "network",
  "secret",
  "config",
  "attachment",
  "volume",
] as const;
export type Kind = (typeof KINDS)[number];

/**
 * The store's own counter, increased by every transaction that writes. It is independent of the database's revisions.
 */
export type Revision = number;

/** A consistent and immutable view of all objects at one revision. */
export interface Snapshot {
  readonly revision: Revision;
  get<K extends Kind>(kind: K, id: string): ObjectsByKind[K] | undefined;
  list<K extends Kind>(kind: K): readonly ObjectsByKind[K][];
  /** Tasks are indexed by service and node, so loops need not read all of them. */
  tasksOfService(serviceID: string): readonly Task[];
  tasksOfNode(nodeID: string): readonly Task[];
  /** An immutable copy, also of a transaction's present state. It is shared, so the call costs nothing. */
  kept(): KeptSnapshot;
  /** The differences from an earlier snapshot of the same store. Costs as much as has changed. */
  changesSince<K extends Kind>(
    kind: K,
    earlier: KeptSnapshot,
  ): readonly Difference<ObjectsByKind[K]>[];
}

/** A snapshot that can be compared with later ones. */
export interface KeptSnapshot extends Snapshot {
  readonly objects: { readonly [K in Kind]: PersistentMap<ObjectsByKind[K]> };
}

/** An object without the fields that the store sets. A complete object is also valid. */
export type Draft<T> = Omit<T, "version" | "specWrittenIn" | "createdAt" | "updatedAt">;

export interface Transaction extends Snapshot {
  /** The version that this transaction's writes will have. `revision` is the one that it reads. */
  readonly nextRevision: Revision;
  /** Creates or replaces an object. An identical one makes no change. */
  put<K extends Kind>(kind: K, object: Draft<ObjectsByKind[K]>): void;
  /** The same for a user's request, which makes a new version even without a change. */
  putWritten<K extends Kind>(kind: K, object: Draft<ObjectsByKind[K]>): void;
  /** Does nothing if the object does not exist. */
  delete(kind: Kind, id: string): void;
}

export type Change = {
  [K in Kind]:
    | { readonly action: "create"; readonly kind: K; readonly object: ObjectsByKind[K] }
    | {
        readonly action: "update";
        readonly kind: K;
        readonly object: ObjectsByKind[K];
        readonly old: ObjectsByKind[K];
      }
    | { readonly action: "remove"; readonly kind: K; readonly object: ObjectsByKind[K] };
}[Kind];

/** All changes of one transaction, in order. */
export interface StoreEvent {
  readonly revision: Revision;
  readonly changes: readonly Change[];
}

export interface Store {
  /** The newest snapshot. It is shared, so the call costs nothing. */
  view(): Snapshot;
  /**
   * Runs `write` on the newest state and commits its changes together. Resolves when they are durable. `write` is
   * synchronous and may run again after a conflict. An error in it cancels the transaction. Without a change there is
   * no new revision and no event.
   */
  update<T>(write: (tx: Transaction) => T): Promise<T>;
  /**
   * Calls `listener` with every further event in order, right after its commit. Listeners should only mark work as due.
   * Returns the unsubscribe function.
   */
  subscribe(listener: (event: StoreEvent) => void): () => void;
  /** A manager's secrets that are not objects, such as the CA's key. */
  readonly secrets: SecretBox;
  /** Writes a complete copy to a directory that `openStore` can open. Later writes are not in it. */
  copyTo(directory: string): Promise<void>;
  close(): Promise<void>;
}

/** Values that are read by name, never listed, and never logged. */
export interface SecretBox {
  get(name: string): string | undefined;
  set(name: string, value: string): Promise<void>;
}
