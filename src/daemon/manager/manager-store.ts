/**
 * The cluster's store on a manager. A cluster's only manager uses SQLite, and several managers use etcd. The store
 * moves from one to the other while the cluster works.
 */

import { type Clock, within } from "../../base/clock.ts";
import { defined } from "../../base/data/defined.ts";
import { removeFile } from "../../base/disk/files.ts";
import { messageOf, UnavailableError } from "../../base/errors.ts";
import { stopAll } from "../../base/lifecycle.ts";
import type { Logger } from "../../base/logger.ts";
import { Serial } from "../../base/serial.ts";
import { findEtcd } from "../../manager/etcd/etcd-program.ts";
import { checkEtcd } from "../../manager/etcd/etcd-version.ts";
import type { ReplicatedStore } from "../../manager/etcd/replicated-store.ts";
import { etcdDirectory, type ManagerAddresses } from "../../manager/etcd/store-backend-file.ts";
import type { DriverStore } from "../../manager/store/driver-store.ts";
import { storeDirectory } from "../../manager/store/open-store.ts";
import { type Lineage, lineageOf } from "../../manager/store/queries/lineage.ts";
import { removeSqlite } from "../../manager/store/retired-sqlite.ts";
import { SqliteDriver } from "../../manager/store/sqlite-driver.ts";
import { StoreKeys } from "../../manager/store/store-keys.ts";
import type { NodeCertificates } from "../../shared/certificates/node-certificates.ts";
import { removeReplaced } from "../recovery/repair-replica.ts";
import { addFirstKey } from "./cluster-lock.ts";
import { callManager, prepareCall } from "./manager-calls.ts";

/** The time that a stopping manager waits for another one to lead. It makes the changes itself until then. */
const HAND_OVER_MS_MAX = 3_000;

export interface ManagerStoreComponents {
  readonly clock: Clock;
  readonly log: Logger;
}

export interface ManagerStoreInit {
  readonly certificates: NodeCertificates;
  readonly dataDir: string;
  /** The store of a cluster's only manager. Absent on one of several, whose store opens when most managers are there. */
  readonly store?: DriverStore;
  /** The nodes that have an etcd member, this one included. Only for a manager that joins them. */
  readonly joining?: readonly string[];
  /** The other managers are lost: this one continues without them. */
  readonly isAlone?: boolean;
  /** The keys that encrypt the store. They are read from its directory when absent. */
  readonly keys?: StoreKeys;
  /** The path of an etcd program that replaces Weft's own. */
  readonly etcd?: string | undefined;
  /** The time without the leader's heartbeat after which several managers elect another one. */
  readonly electionMs?: number | undefined;
  /** The directory of etcd's sockets; /run/weft/etcd when absent. */
  readonly etcdRunDir?: string;
  /** Called when this manager must be started again, to read the whole store. */
  readonly onStale: () => void;
  /** Called each time that etcd ends, because it lacks entries that it has confirmed to the leader. */
  readonly onLostEntries: () => void;
}

export interface ManagerStoreEvents {
  /** Gets the present keys from the other managers. */
  readonly onMissingKey: () => Promise<void>;
  /** Whether this one of several managers can lead. */
  readonly mayLead: () => Promise<boolean>;
  /** Called when the store of one of several managers can be read. */
  readonly onOpen: (store: DriverStore) => void;
  readonly onLeading: () => Promise<void>;
  readonly onFollowing: () => Promise<void>;
}

export class ManagerStore {
  readonly #components: ManagerStoreComponents;
  readonly #init: ManagerStoreInit;
  readonly #events: ManagerStoreEvents;
  readonly keys: StoreKeys;
  #store: DriverStore | undefined;
  #replicated: ReplicatedStore | undefined;
  #isGrowing = false;
  readonly #moves = new Serial();

  constructor(
    components: ManagerStoreComponents,
    init: ManagerStoreInit,
    events: ManagerStoreEvents,
  ) {
    this.#components = components;
    this.#init = init;
    this.#events = events;
    this.#store = init.store;
    this.keys = init.store?.keys ?? init.keys ?? StoreKeys.load(storeDirectory(init.dataDir));
  }

  /** Undefined until it can be read. */
  get store(): DriverStore | undefined {
    return this.#store;
  }

  /** Present on one of several managers. */
  get replicated(): ReplicatedStore | undefined {
    return this.#replicated;
  }

  /** Undefined on a new manager that has not read the store yet. */
  get lineage(): Lineage | undefined {
    return this.#store === undefined ? this.#replicated?.lineage : lineageOf(this.#store.view());
  }

  /** Whether the store is in etcd, or is being copied there. */
  get usesEtcd(): boolean {
    return this.#isGrowing || this.#replicated !== undefined;
  }

  /** Opens the store of one of several managers, as soon as most of them are there. */
  async start(): Promise<void> {
    this.#replicated = await this.#newReplicatedStore();
    this.#replicated.start(this.#init.joining, this.#init.isAlone);
  }

  /** Reads the files of one of several managers, which needs no quorum. `copyDir` gets a copy of them meanwhile. */
  async readAlone<T>(
    { copyDir, signal }: { readonly copyDir: string; readonly signal?: AbortSignal },
    read: (store: DriverStore) => Promise<T>,
  ): Promise<T> {
    const { readAlone } = await import("../../manager/etcd/read-alone.ts");
    const { ETCD_RUN_DIR } = await import("../../manager/etcd/replicated-store.ts");
    const { certificates, dataDir, etcd, etcdRunDir: runDir = ETCD_RUN_DIR } = this.#init;
    const { clock, log } = this.#components;
    const member = {
      program: findEtcd(etcd),
      nodeID: certificates.identity.nodeID,
      dataDir: etcdDirectory(storeDirectory(dataDir)),
      runDir,
    };
    return await readAlone({ ...member, clock, log, keys: this.keys, copyDir, signal }, read);
  }

  /** Moves the store of the only manager to etcd, while the cluster is at work. */
  grow(): Promise<ReplicatedStore> {
    return this.#moves.run(async () => this.#replicated ?? (await this.#moveToEtcd()));
  }

  /** Moves the store back to SQLite when only one manager is left. `isAlone` is called again when the move begins. */
  shrink(isAlone: () => boolean): Promise<void> {
    return this.#moves.run(async () => {
      const replicated = this.#replicated;
      if (replicated?.isLeading !== true || !isAlone()) return;
      const directory = storeDirectory(this.#init.dataDir);
      removeSqlite(directory);
      const next = new SqliteDriver(directory, { codec: this.keys });
      const moving = replicated.moveTo(next);
      const isLeading = await moving.catch(async (error: unknown) => {
        await next.close();
        throw error;
      });
      this.#replicated = undefined;
      this.#components.log.info("the cluster's state is in SQLite, for one manager");
      if (isLeading) return;
      // No election follows, which would repeat a failed start.
      await this.#events.onLeading().catch((error: unknown) => {
        this.#components.log.warn("this manager cannot lead, and starts again", {
          error,
        });
        this.#init.onStale();
      });
    });
  }

  /** Removes etcd's data if the daemon ended during a move to SQLite. */
  removeEtcd(): void {
    const directory = etcdDirectory(storeDirectory(this.#init.dataDir));
    removeFile(directory);
  }

  /** The leader of several managers. Undefined while there is none, and on the only manager. */
  get leader() {
    return this.#replicated?.leader;
  }

  /** `address:port` by node ID. Empty on the only manager. */
  get managers(): ManagerAddresses {
    return this.#replicated?.managers ?? {};
  }

  /** Hands the leadership to another manager, if there is one. */
  async handOver(): Promise<void> {
    const handingOver = this.#replicated?.handOver().catch(() => {});
    if (handingOver === undefined) return;
    await within(this.#components.clock, HAND_OVER_MS_MAX, handingOver);
  }

  async stop(): Promise<void> {
    await this.#moves.idle();
    await stopAll([() => this.#replicated?.stop(), () => this.#store?.close()]);
  }

  async #newReplicatedStore(): Promise<ReplicatedStore> {
    // Loaded on demand, because most clusters with one manager never have a second one.
    const { ReplicatedStore } = await import("../../manager/etcd/replicated-store.ts");
    const { certificates, dataDir, etcd, etcdRunDir, onStale, onLostEntries } = this.#init;
    const { onOpen, ...events } = this.#events;
    // A store that moves to etcd starts without data.
    const data = this.#store === undefined ? etcdDirectory(storeDirectory(dataDir)) : undefined;
    const warning = await checkEtcd(etcd, data);
    if (warning !== undefined) this.#components.log.warn(warning);
    return new ReplicatedStore(this.#components, {
      certificates,
      storeDir: storeDirectory(dataDir),
      keys: this.keys,
      ...defined({ runDir: etcdRunDir }),
      program: etcd,
      electionMs: this.#init.electionMs,
      prepareHeir: (nodeID) =>
        prepareCall({ nodeID, addr: this.managers[nodeID] ?? "" }, certificates, "lead", {}),
      askDigest: (nodeID, revision) =>
        callManager({ nodeID, addr: this.managers[nodeID] ?? "" }, certificates, "digest", {
          revision,
        }),
      onOpen: (store) => {
        this.#store = store;
        removeReplaced(dataDir);
        onOpen(store);
      },
      ...events,
      onStale,
      onLostEntries,
    });
  }

  async #moveToEtcd(): Promise<ReplicatedStore> {
    let replicated: ReplicatedStore | undefined;
    this.#isGrowing = true;
    try {
      if (this.#store === undefined) throw new UnavailableError("its store is not open");
      // etcd's files contain removed values for a long time, so all values are encrypted.
      addFirstKey(this.keys);
      replicated = await this.#newReplicatedStore();
      await replicated.adopt(this.#store);
    } catch (error) {
      await replicated?.stop();
      const { nodeID } = this.#init.certificates.identity;
      throw new UnavailableError(
        `this cluster can have no second manager, because of its first one (node ${nodeID}): ${messageOf(error)}`,
        { cause: error },
      );
    } finally {
      this.#isGrowing = false;
    }
    this.#replicated = replicated;
    this.#components.log.info("the cluster's state is in etcd, for several managers");
    return replicated;
  }
}
