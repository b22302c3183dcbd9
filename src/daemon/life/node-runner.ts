/**
 * Keeps the components of a cluster's member running, with the node's files in its data directory. Everything that changes
 * the node goes through `change`.
 */

import type { Timer } from "../../base/clock.ts";
import { defined } from "../../base/data/defined.ts";
import { removeFile } from "../../base/disk/files.ts";
import { messageOf, SystemError } from "../../base/errors.ts";
import { stopAll } from "../../base/lifecycle.ts";
import { Serial } from "../../base/serial.ts";
import {
  etcdDirectory,
  hasEtcdData,
  StoreBackendFile,
} from "../../manager/etcd/store-backend-file.ts";
import { removeAllButCopies } from "../../manager/store/automatic-copies.ts";
import { openStore, storeDirectory } from "../../manager/store/open-store.ts";
import { StoreKeys, SwarmLockedError } from "../../manager/store/store-keys.ts";
import { certificatesDirectory } from "../../shared/certificates/join.ts";
import { NodeCertificates } from "../../shared/certificates/node-certificates.ts";
import type { ManagerComponents } from "../manager/manager-role.ts";
import { removeUnfinishedBackups } from "../recovery/backup-directory.ts";
import { removeReplaced } from "../recovery/repair-replica.ts";
import type { MemberComponents } from "./member-role.ts";
import {
  type ManagerBeginning,
  type NodeEvents,
  type NodeInit,
  RunningNode,
} from "./running-node.ts";
import { noClusterMessage, RESET_ADVICE, type SavedState, SavedStateFile } from "./saved-state.ts";
import { listeningNow, refuseCopy, withInterface } from "./state-at-start.ts";

/** The pause before another attempt to start a member whose components do not run. */
const RETRY_MS = 10_000;

export type RunnerComponents = MemberComponents & Omit<ManagerComponents, "imageSource">;

export class NodeRunner {
  readonly file: SavedStateFile;
  /** The directory of the cluster's store, on a manager. */
  readonly storeDir: string;
  readonly certificatesDir: string;
  /** The reason why this node cannot work as a member. Empty if there is none. */
  problem = "";
  readonly #components: RunnerComponents;
  readonly #init: NodeInit;
  readonly #events: NodeEvents;
  readonly #changes = new Serial();
  #running: RunningNode | undefined;
  /** The keys of a manager's store. They stay in memory while its components are started again. */
  #keys: StoreKeys | undefined;
  /** The ID of a member whose components were stopped. */
  #haltedID: string | undefined;
  #retry: Timer | undefined;
  #isStopped = false;

  constructor(
    components: RunnerComponents,
    init: NodeInit,
    events: (runner: NodeRunner) => NodeEvents,
  ) {
    const { dataDir } = init;
    this.#components = components;
    this.#init = init;
    this.#events = events(this);
    this.file = new SavedStateFile(dataDir);
    this.storeDir = storeDirectory(dataDir);
    this.certificatesDir = certificatesDirectory(dataDir);
  }

  /** The program that --etcd names. */
  get etcd(): string | undefined {
    return this.#init.etcd;
  }

  /** Undefined while this node is in no cluster, or its components do not run. */
  get running(): RunningNode | undefined {
    return this.#running;
  }

  /** This member's node ID while its components are between a stop and their next start. */
  get restartingID(): string | undefined {
    const isBetween = this.#running === undefined && this.problem === "" && !this.#isStopped;
    return isBetween ? this.#haltedID : undefined;
  }

  /** Starts the node with the role that it had before the daemon ended. */
  start(): Promise<void> {
    return this.#changes.run(async () => {
      await removeUnfinishedBackups(this.#init.dataDir, this.#components.log);
      await this.#startStored();
    });
  }

  /**
   * Runs a change of this node. Changes run one at a time. If one fails and leaves a member without components, they are
   * started again from the files on the disk.
   */
  change<T>(work: () => Promise<T>): Promise<T> {
    return this.#changes.run(async () => {
      try {
        return await work();
      } catch (error) {
        await this.#recover();
        throw error;
      }
    });
  }

  async #recover(): Promise<void> {
    const { clock, log } = this.#components;
    this.#retry?.cancel();
    if (this.#running !== undefined || this.#isStopped) return;
    try {
      await this.#startStored();
    } catch (error) {
      this.problem = messageOf(error);
      log.error("this member does not run", { error, retryMs: RETRY_MS });
      this.#retry = clock.timer("member", RETRY_MS, () => {
        void this.#changes.run(() => this.#recover());
      });
    }
  }

  /**
   * Starts the node as the files describe it. Does nothing if this host is in no cluster. A manager without its unlock
   * key does not serve the cluster, but its tasks and published ports continue.
   */
  async #startStored(): Promise<void> {
    const { log } = this.#components;
    const state = this.file.read();
    if (state === undefined) return;
    // Comes first, because a later version's files must stay as they are.
    const isReplicated = this.#isReplicated();
    const next = listeningNow(withInterface(state, this.file, log), log);
    // The daemon ended during a promotion or a demotion. The other managers have the cluster's objects.
    if (state.role === "worker" && isReplicated) this.removeStore();
    try {
      // A worker has no store.
      if (state.role === "worker") this.#keys = undefined;
      else this.#keys ??= StoreKeys.load(this.storeDir);
    } catch (error) {
      if (!(error instanceof SwarmLockedError)) throw error;
      log.warn("this manager is locked: run 'docker swarm unlock'");
      const certificates = NodeCertificates.loadLocked(this.certificatesDir);
      if (certificates === undefined) throw error;
      return await this.run(next, certificates);
    }
    await refuseCopy(this.#init.dataDir, state, this.#loadCertificates());
    await this.restart(next);
  }

  /** Starts a locked manager with the cluster's store. After a failure it is locked again. */
  async unlock(unlockKey: string): Promise<void> {
    this.#keys = StoreKeys.load(this.storeDir, unlockKey);
    try {
      await this.#startStored();
    } catch (error) {
      this.#keys = undefined;
      throw error;
    }
  }

  /** Stops the components, and starts them with this state. `isAlone`: without the cluster's other managers. */
  async restart(before: SavedState, isAlone = false): Promise<void> {
    await this.halt();
    const { dataDir } = this.#init;
    const state = isAlone ? before : this.#withoutLostStore(before);
    const certificates = this.#loadCertificates();
    if (certificates === undefined) {
      throw new SystemError(
        `this node is part of a cluster but its certificates in ${this.certificatesDir} are missing: restore them. ` +
          `On a cluster's only manager, you can also delete node.json, start weft daemon and run 'docker swarm init --force-new-cluster', which keeps the cluster. ${RESET_ADVICE}`,
      );
    }
    if (state.role === "worker") return await this.run(state, certificates);
    const keys = this.#keys;
    // One of several managers opens its store later, when most of them are reachable.
    if (this.#isReplicated()) {
      return await this.run(state, certificates, { isAlone, ...defined({ keys }) });
    }
    const store = await openStore({ ...this.#components, dataDir, keys });
    if (store.view().list("cluster").length === 0) {
      await store.close();
      throw new SystemError(noClusterMessage(dataDir));
    }
    await this.run(state, certificates, { store, isAlone });
  }

  /**
   * Starts a member that is new, or has a new role. The state is written first, so that each task on this host belongs to
   * a known node.
   */
  async begin(
    state: SavedState,
    certificates: NodeCertificates,
    beginning?: ManagerBeginning,
  ): Promise<void> {
    this.file.write(state);
    await this.run(state, certificates, beginning);
  }

  /** Starts the components. After a failure none of them runs. */
  async run(
    state: SavedState,
    certificates: NodeCertificates,
    beginning?: ManagerBeginning,
  ): Promise<void> {
    this.problem = "";
    try {
      this.#running = await RunningNode.create(this.#components, {
        ...this.#init,
        events: this.#events,
        state,
        certificates,
        beginning,
      });
      this.#keys = this.#running.manager?.keys;
      await this.#running.member.start();
    } catch (error) {
      const undo = [() => this.halt(), () => beginning?.store?.close()];
      await stopAll(undo).catch((failure: unknown) => {
        this.#components.log.error("some components still run after a failed start", {
          error: failure,
        });
      });
      throw error;
    }
  }

  /** Stops the components. */
  async halt(): Promise<void> {
    const running = this.#running;
    this.#running = undefined;
    this.#haltedID = running?.state.nodeID ?? this.#haltedID;
    await running?.stop();
  }

  /** Stops the components for good, after the changes that have begun. */
  stop(): Promise<void> {
    this.#isStopped = true;
    return this.#changes.run(async () => {
      this.#retry?.cancel();
      await this.halt();
    });
  }

  /** Ends this host's membership: its tasks, its components and its files. */
  async leave(): Promise<void> {
    await this.#running?.member.leave();
    await this.abandon();
  }

  /** Stops the components and removes the node's files. */
  async abandon(): Promise<void> {
    await stopAll([() => this.halt(), () => this.#forget()]);
  }

  #forget(): void {
    this.#haltedID = undefined;
    this.file.remove();
    NodeCertificates.remove(this.certificatesDir);
    this.#keys = undefined;
    this.removeStore();
  }

  removeStore(): void {
    removeFile(this.storeDir);
    removeReplaced(this.#init.dataDir);
  }

  /** Whether this is one of several managers, whose store is in etcd. */
  #isReplicated(): boolean {
    return new StoreBackendFile(this.storeDir).read() !== undefined;
  }

  #loadCertificates(): NodeCertificates | undefined {
    return NodeCertificates.load(
      this.certificatesDir,
      this.#keys?.nodeKey,
      this.#keys?.earlierNodeKeys,
    );
  }

  /**
   * A manager without etcd's data continues as a worker, for example after an interrupted join. If it still has the role
   * of a manager, the others add it again.
   */
  #withoutLostStore(state: SavedState): SavedState {
    if (state.role === "worker" || hasEtcdData(etcdDirectory(this.storeDir))) return state;
    const { [state.nodeID]: _, ...others } = new StoreBackendFile(this.storeDir).read() ?? {};
    const managers = Object.values(others);
    if (managers.length === 0) return state;
    const next: SavedState = { ...state, role: "worker", managers };
    this.#loadCertificates()?.protect(undefined);
    this.file.write(next);
    this.#keys = undefined;
    removeAllButCopies(this.storeDir);
    return next;
  }
}
