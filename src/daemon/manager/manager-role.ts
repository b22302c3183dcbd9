/**
 * The manager's part of a node: the store, the server for nodes and other managers, and the leader's components while
 * it leads. `swarm init`, `swarm join` and each start of the daemon create it.
 */

import type { IncomingMessage } from "node:http";
import { join } from "node:path";
import type { TLSSocket } from "node:tls";
import { type Clock, delay, within } from "../../base/clock.ts";
import { UnavailableError } from "../../base/errors.ts";
import { type Startable, stopAll } from "../../base/lifecycle.ts";
import type { Logger } from "../../base/logger.ts";
import type { Meters } from "../../base/metrics/meters.ts";
import type { MetricFamily } from "../../base/metrics/metrics.ts";
import { NodeCA } from "../../manager/ca/node-ca.ts";
import type { ManagerRequest } from "../../manager/etcd/manager-link.ts";
import type { ReplicatedStore } from "../../manager/etcd/replicated-store.ts";
import { RESTIC_CACHE, ResticRepository } from "../../manager/snapshots/repository.ts";
import type { BackUpState } from "../../manager/snapshots/take-snapshot.ts";
import { AutomaticCopies } from "../../manager/store/automatic-copies.ts";
import type { DriverStore } from "../../manager/store/driver-store.ts";
import { storeDirectory } from "../../manager/store/open-store.ts";
import { RestoredMark } from "../../manager/store/restored-mark.ts";
import type { Store } from "../../manager/store/store.ts";
import type { StoreKeys } from "../../manager/store/store-keys.ts";
import { JOIN_CALL_MS_MAX } from "../../shared/certificates/join.ts";
import { type ManagerWarning, warningText } from "../../shared/cluster/nodes/manager-warning.ts";
import { NO_LEADER_MESSAGE } from "../../shared/cluster/not-leader.ts";
import type { Plugins } from "../../shared/plugins/plugins.ts";
import type { ImageSource } from "../../shared/protocol/image-transfer.ts";
import type { ManagerBackend, Outdated, Prerequisite } from "../api/request/backend.ts";
import { CertificateCheck } from "./certificate-check.ts";
import { clusterFamilies } from "./cluster-metrics.ts";
import { LeaderContact } from "./leader-contact.ts";
import { LeaderOnlyStore } from "./leader-only-store.ts";
import { sendToLeader } from "./leader-request.ts";
import { LeaderRole } from "./leader-role.ts";
import { managerBackend } from "./manager-backend.ts";
import { isOnlyManager, keepOnlyManager, setManagerAddress } from "./manager-changes.ts";
import { managerFamilies } from "./manager-metrics.ts";
import { type ManagerEvent, type ManagerPhase, mayWrite, nextPhase } from "./manager-phase.ts";
import { ManagerPort, NOT_OPEN } from "./manager-port.ts";
import { ManagerStore, type ManagerStoreInit } from "./manager-store.ts";
import { OtherManagers } from "./other-managers.ts";
import { PastCheck, REPAIR_FIX } from "./past-check.ts";
import { sqliteDiskProblem } from "./sqlite-disk.ts";
import { StoreCleaner } from "./store-cleaner.ts";
import { Succession } from "./succession.ts";

/** The time for a manager that continues alone to become the leader. */
const LEADING_MS_MAX = 60_000;
/** The time that the first requests wait for the store of a starting manager. */
const FIRST_OPEN_MS_MAX = 8_000;
/** The same for each later request that fails without the store. */
const OPEN_MS_MAX = 5_000;
/** The time that a joining node waits for the move to etcd. It gets its answer in time, and asks again. */
const GROW_MS_MAX = JOIN_CALL_MS_MAX - 1_000;
const COUNTED_POLL_MS = 50;
/** The time after which a session with a lost leader has ended. An open session then shows that the others have a leader. */
const SESSION_LOST_MS = 5_000;
const LEFT_OUT = `the other managers have a leader, but this one does not follow it. Check the managers' load and disks, and that all reach each other at 2377/tcp. If that shows nothing and this lasts, ${REPAIR_FIX}`;

export interface ManagerComponents {
  readonly clock: Clock;
  readonly log: Logger;
  readonly meters: Meters;
  /** Docker's plugins of this host. */
  readonly plugins: Plugins;
  /** The images of this host's Engine. */
  readonly imageSource: ImageSource;
}

export interface ManagerInit extends ManagerStoreInit {
  /** The address to listen on, as "0.0.0.0:2377". */
  readonly listenAddr: string;
  /** Called with a connection on which another node forwards its clients' requests. */
  readonly onApiConnection: (connection: TLSSocket, from: "manager" | "member") => void;
  /** Nodes that this node's gossip has declared dead. */
  readonly failedMembers: () => readonly string[];
  /** IDs of the tasks that a node has announced as gone in the gossip. */
  readonly goneTasks: (nodeID: string) => readonly string[];
  readonly backUpState: BackUpState;
  /** Whether this manager's gossip has the node as alive. */
  readonly isAliveInGossip: (nodeID: string) => boolean;
  /** Whether this node's agent has a session with a leader. */
  readonly hasSession: () => boolean;
}

/** Parts that need a readable store. */
interface Opened {
  readonly store: Store;
  readonly backend: ManagerBackend;
  readonly nodeCA: NodeCA;
  readonly copies: AutomaticCopies;
  readonly cleaner: StoreCleaner;
}

export class ManagerRole implements Startable {
  readonly #components: ManagerComponents;
  readonly #init: ManagerInit;
  readonly #store: ManagerStore;
  readonly #others: OtherManagers;
  readonly #certificateCheck: CertificateCheck;
  readonly #succession: Succession;
  readonly #past: PastCheck;
  readonly #port: ManagerPort;
  readonly #contact: LeaderContact;
  readonly #whenOpen = Promise.withResolvers<void>();
  /** Resolved and replaced each time this manager begins to lead. */
  #whenLeading = Promise.withResolvers<void>();
  #phase: ManagerPhase<Opened, LeaderRole> = { kind: "opening" };
  /**
   * Whether the cluster is forced: from `--force-new-cluster` until this manager leads. Its store may lack the others'
   * last changes.
   */
  #isForced: boolean;
  #expectedOpenAt: number | undefined;
  #unsubscribe = () => {};

  constructor(components: ManagerComponents, init: ManagerInit) {
    this.#components = components;
    this.#init = init;
    this.#isForced = init.isAlone === true;
    this.#store = new ManagerStore(components, init, {
      onOpen: (store) => {
        this.#open(store);
        this.#startUpkeep();
      },
      onLeading: () => this.#lead(),
      onFollowing: () => this.#stopLeading({ kind: "deposed" }),
      onMissingKey: () => this.#others.fetchKeys(),
      mayLead: async () => this.#past.later === undefined && (await this.#succession.mayLead()),
    });
    this.#others = new OtherManagers(init.certificates, this.#store);
    this.#contact = new LeaderContact({
      clock: components.clock,
      electionMs: init.electionMs,
      replica: () => (this.isOpen && !mayWrite(this.#phase) ? this.#store.replicated : undefined),
    });
    this.#succession = new Succession({
      ...components,
      others: this.#others,
      store: () => this.#readable().view(),
    });
    this.#past = new PastCheck({
      ...init,
      ...components,
      ownStore: () => (this.#others.nodeIDs.length === 0 ? this.#store.store?.view() : undefined),
      onFound: () => this.#stopLeading({ kind: "deposed" }),
    });
    this.#certificateCheck = new CertificateCheck({
      ...components,
      certificates: init.certificates,
      store: () => this.#store.store,
      readWithoutQuorum: (signal) =>
        this.readAlone(
          { copyDir: join(storeDirectory(init.dataDir), "etcd-copy"), signal },
          async (store) => {
            await store.close();
            return store;
          },
        ),
    });
    if (init.store !== undefined) this.#open(init.store);
    this.#port = new ManagerPort({
      ...init,
      clock: components.clock,
      log: components.log,
      store: this.#store,
      past: this.#past,
      opened: () => this.#phase.opened,
      leader: () => this.#phase.leader,
      grow: () => this.#grow(),
    });
  }

  /**
   * Starts the manager. The only manager listens last, so that nodes find all its components running. One of several
   * managers listens first, because its etcd reaches the others over this port. If the port is in use, everything is
   * stopped again.
   */
  async start(): Promise<void> {
    try {
      this.#unsubscribe = this.#store.keys.onChanged(() => this.#onKeys());
      this.#onKeys();
      this.#past.start();
      await this.#certificateCheck.now();
      if (this.isOpen) {
        await this.#dropOtherManagers();
        this.#store.removeEtcd();
        await this.#lead();
        await this.#port.start();
        this.#startUpkeep();
      } else {
        await this.#port.start();
        await this.#store.start();
      }
      this.#certificateCheck.start();
    } catch (error) {
      await this.stop();
      throw error;
    }
  }

  /**
   * Removes the other managers from a store in SQLite, which has only one manager. A restored backup still lists them
   * if it needs the unlock key.
   */
  async #dropOtherManagers(): Promise<void> {
    const { nodeID } = this.#init.certificates.identity;
    const nodes = this.#readable().view().list("node");
    if (!nodes.some(({ id, managerStatus }) => id !== nodeID && managerStatus !== undefined))
      return;
    await this.#readable().update((tx) =>
      keepOnlyManager(tx, nodeID, this.#components.clock.now()),
    );
  }

  /** Whether the store can be read. */
  get isOpen(): boolean {
    return this.#phase.opened !== undefined;
  }

  /** The store in etcd, on one of several managers. */
  get replicated(): ReplicatedStore | undefined {
    return this.#store.replicated;
  }

  readonly readAlone: ManagerStore["readAlone"] = (init, read) => this.#store.readAlone(init, read);

  /** Whether another manager has continued the cluster without this one. */
  get isReplaced(): boolean {
    return this.#replacement !== "";
  }

  /** Names the manager that has continued the cluster without this one, and the fix. Empty if there is none. */
  get #replacement(): string {
    const { warning } = this.#past;
    return warning === undefined ? this.#succession.problem : warningText(warning);
  }

  /** The manager's part of the API. Undefined until the store can be read. */
  get backend(): ManagerBackend | undefined {
    return this.#phase.opened?.backend;
  }

  get store(): Store {
    if (this.#phase.opened !== undefined) return this.#phase.opened.store;
    throw new UnavailableError(NOT_OPEN);
  }

  /** Resolves when the leader counts this manager as reachable, or after this time. */
  async counted(withinMs: number): Promise<void> {
    const { nodeID } = this.#init.certificates.identity;
    const { clock } = this.#components;
    const until = clock.monotonic() + withinMs;
    const status = () => this.store.view().get("node", nodeID)?.managerStatus?.reachability;
    while (status() !== "reachable" && clock.monotonic() < until) {
      await delay(clock, "manager counted", COUNTED_POLL_MS);
    }
  }

  /** The reason why the cluster cannot be changed, or may soon not be changeable. Empty if there is none. */
  get problem(): string {
    if (this.isReplaced) return this.#replacement;
    const { replicated } = this.#store;
    const { diskProblem } = this;
    if (replicated === undefined || mayWrite(this.#phase) || replicated.leader !== undefined)
      return diskProblem;
    // Docker's text blames the other managers, which may be well.
    if (diskProblem !== "") return `this manager reaches no leader, and ${diskProblem}`;
    return this.#isJoining ? NOT_OPEN : this.exclusion || NO_LEADER_MESSAGE;
  }

  /** Whether a change can expect a leader: most managers are reachable, and the cluster has not continued without this one. */
  get expectsLeader(): boolean {
    return !this.isReplaced && this.#store.replicated?.hasMajority === true;
  }

  /**
   * The cause and the fix if the cluster continues without this manager. Otherwise empty. It replaces Docker's text for a
   * lost quorum, which would lead users to `--force-new-cluster`.
   */
  get exclusion(): string {
    if (this.isReplaced) return this.#replacement;
    const { replicated } = this.#store;
    if (replicated === undefined || this.#isJoining || !this.#init.hasSession()) return "";
    return !this.isOpen || replicated.leaderlessMs > SESSION_LOST_MS ? LEFT_OUT : "";
  }

  /** The reason why this manager's store may lack changes. Undefined if this manager's answers are current. */
  get outdated(): Outdated | undefined {
    const { warning } = this.#past;
    return warning ? { warning, withoutLeader: { reachable: [] } } : this.#contact.outdated;
  }

  /** The warning about a nearly full disk. Empty while the store's disk has enough space. */
  get diskProblem(): string {
    return (
      this.#store.replicated?.diskProblem ?? sqliteDiskProblem(storeDirectory(this.#init.dataDir))
    );
  }

  /** Whether this manager is still joining the others, or is about to become a worker. */
  get isChanging(): boolean {
    return this.#isJoining || this.#store.replicated?.isDemoted === true;
  }

  get #isJoining(): boolean {
    return this.#init.joining !== undefined && !this.isOpen;
  }

  get warnings(): readonly ManagerWarning[] {
    const { elections, quota } = this.#store.replicated ?? {};
    return [this.outdated?.warning, quota?.warning, elections?.warning].filter(
      (each) => each !== undefined,
    );
  }

  /** The reason why this manager cannot renew its invalid certificate. Empty if there is none. */
  get renewalFailure(): string {
    return this.#certificateCheck.failure;
  }

  #open(store: DriverStore): void {
    const { clock, log, plugins } = this.#components;
    const isWritable = () => mayWrite(this.#phase);
    const prepareForManager = async () => {
      if (await within(clock, GROW_MS_MAX, this.#grow())) return;
      throw new UnavailableError(
        "the cluster's state is still being copied for a second manager: repeat the command",
      );
    };
    const guarded = new LeaderOnlyStore(store, isWritable);
    const leader = () => this.#phase.leader;
    const directory = storeDirectory(this.#init.dataDir);
    const replicated = () => this.#store.replicated;
    const opened = {
      store: guarded,
      backend: managerBackend({
        store: guarded,
        keys: this.keys,
        mayWrite: isWritable,
        leader,
        plugins,
      }),
      nodeCA: new NodeCA({ store, clock, log, prepareForManager }),
      copies: new AutomaticCopies({ store, clock, log }, directory),
      cleaner: new StoreCleaner({ directory, store, keys: this.keys, replicated, clock, log }),
    };
    this.#phase = nextPhase(this.#phase, { kind: "opened", opened });
    this.#whenOpen.resolve();
  }

  #startUpkeep(): void {
    if (this.#phase.opened === undefined) return;
    const { copies, cleaner } = this.#phase.opened;
    copies.start();
    // The keys may have changed before the store could be read.
    copies.followKeys(this.keys);
    cleaner.start();
  }

  /**
   * The store without the check of LeaderOnlyStore. The leader's components need no check, because they stop when
   * another manager leads.
   */
  #readable(): DriverStore {
    const { store } = this.#store;
    if (store !== undefined) return store;
    throw new UnavailableError(NOT_OPEN);
  }

  // ---- leading ---------------------------------------------------------------------------------

  async #lead(): Promise<void> {
    if (this.#past.later !== undefined) return;
    this.#phase = nextPhase(this.#phase, { kind: "elected" });
    // A move to SQLite can end after the stop.
    if (this.#phase.kind !== "taking over") return;
    const restored = new RestoredMark(storeDirectory(this.#init.dataDir));
    const leader = new LeaderRole({
      ...this.#components,
      store: this.#readable(),
      keys: this.keys,
      others: this.#others,
      nodeID: this.#init.certificates.identity.nodeID,
      isElected: this.#store.replicated !== undefined && !this.#isForced,
      mayBeOld: this.#isForced || restored.isSet,
      replicated: () => this.#store.replicated,
      usesEtcd: () => this.#store.usesEtcd,
      onAlone: () => void this.#shrink(),
      openRepository: (access, signal) =>
        new ResticRepository(access, join(this.#init.dataDir, RESTIC_CACHE), signal),
      backUpState: this.#init.backUpState,
      goneTasks: this.#init.goneTasks,
      isAliveInGossip: this.#init.isAliveInGossip,
      ownStatus: () => ({
        warnings: this.warnings,
        outdated: this.outdated,
        diskProblem: this.diskProblem,
      }),
    });
    try {
      await leader.start();
      this.#isForced = false;
      restored.clear();
    } catch (error) {
      await leader.stop();
      throw error;
    }
    this.#phase = nextPhase(this.#phase, { kind: "leader started", leader });
    if (this.#phase.leader !== leader) return await leader.stop();
    this.#whenLeading.resolve();
    this.#whenLeading = Promise.withResolvers<void>();
    this.#succession.start();
    // Nodes that failed before this manager became the leader, such as the previous leader.
    const failed = this.#store.replicated === undefined ? [] : this.#init.failedMembers();
    for (const nodeID of failed) leader.dispatcher.onMembership(nodeID, "dead");
  }

  async #stopLeading(event: ManagerEvent<Opened, LeaderRole>): Promise<void> {
    const { leader } = this.#phase;
    this.#phase = nextPhase(this.#phase, event);
    await stopAll([() => this.#succession.stop(), () => leader?.stop()]);
  }

  /** The keys of this manager's store. */
  get keys(): StoreKeys {
    return this.#store.keys;
  }

  /** Applies changed keys to this node's private key and to the automatic copies of the store. */
  #onKeys(): void {
    const { keys } = this.#store;
    this.#init.certificates.protect(keys.nodeKey);
    this.#phase.opened?.copies.followKeys(keys);
  }

  // ---- several managers ------------------------------------------------------------------------

  /** Moves the store of the only manager to etcd. */
  async #grow(): Promise<ReplicatedStore> {
    const replicated = await this.#store.grow();
    this.#phase.leader?.followMembers();
    return replicated;
  }

  /** Moves the store back to SQLite when this is the only manager. */
  async #shrink(): Promise<void> {
    try {
      await this.#phase.leader?.stopMembers();
      await this.#store.shrink(() => isOnlyManager(this.store.view()));
      await this.#phase.leader?.lock.apply();
    } catch (error) {
      this.#components.log.warn("the store stays in etcd", { error });
    }
    this.#phase.leader?.followMembers();
  }

  async askLeader(request: ManagerRequest): Promise<IncomingMessage> {
    return await sendToLeader(this.#store, this.#init.certificates, request);
  }

  /** Resolves when this manager's copy of the store is up to date, or most managers are unreachable. */
  async refresh(needs: Prerequisite): Promise<void> {
    if (!this.isOpen) {
      const { clock } = this.#components;
      this.#expectedOpenAt ??= clock.monotonic() + FIRST_OPEN_MS_MAX;
      // Without a quorum the store never opens, and commands such as `docker ps` must not wait each time.
      const waitMs = Math.max(
        this.#expectedOpenAt - clock.monotonic(),
        needs === "role" ? 0 : OPEN_MS_MAX,
      );
      await within(clock, waitMs, this.#whenOpen.promise);
    }
    await (needs === "leader" ? this.#contact.refreshAfterElection() : this.#contact.refresh());
  }

  /** Records that another manager has answered at this `address:port`. */
  noteManager({ nodeID, addr }: { readonly nodeID: string; readonly addr: string }): void {
    if (this.#others.lost.includes(nodeID)) this.#store.replicated?.moved.noteFound(nodeID, addr);
  }

  /** `address:port` of the other managers. */
  get others(): readonly string[] {
    return this.#others.addresses;
  }

  /** Hands the leadership to another manager, if there is one. Requests in progress are still answered. */
  async handOver(): Promise<void> {
    await this.#store.handOver();
  }

  async stop(): Promise<void> {
    this.#unsubscribe();
    this.#past.stop();
    this.#store.replicated?.prepareStop();
    await stopAll([
      () => this.#certificateCheck.stop(),
      () => this.handOver(),
      () => this.#phase.opened?.cleaner.stop(),
      () => this.#port.endCalls(),
      () => this.#stopLeading({ kind: "stop" }),
      () => this.#store.stop(),
      () => this.#port.stop(),
      () => this.#phase.opened?.copies.stop(),
    ]);
  }

  /** Makes this manager the only one. The other managers' nodes become workers. */
  async forgetOthers(): Promise<void> {
    const { nodeID } = this.#init.certificates.identity;
    if (this.#phase.kind !== "leading")
      await within(this.#components.clock, LEADING_MS_MAX, this.#whenLeading.promise);
    await this.store.update((tx) => keepOnlyManager(tx, nodeID, this.#components.clock.now()));
  }

  /** Sets the address at which nodes and managers reach this manager, as "192.168.99.100:2377", and the end of its tunnels. */
  async setAddress(addr: string, dataPathAddr: string | undefined): Promise<void> {
    const { nodeID } = this.#init.certificates.identity;
    await this.store.update((tx) => setManagerAddress(tx, nodeID, { addr, dataPathAddr }));
  }

  /** A change in this node's view of another member. */
  onMembership(nodeID: string, change: "suspected" | "dead"): void {
    this.#phase.leader?.dispatcher.onMembership(nodeID, change);
  }

  /** This node's metrics as a manager. */
  async metrics(): Promise<readonly MetricFamily[]> {
    if (!this.isOpen) return [];
    const snapshot = this.store.view();
    return [
      ...managerFamilies(snapshot, this.#phase.leader?.dispatcher.sessions),
      ...(this.#phase.leader ? await clusterFamilies(snapshot, this.#components.clock.now()) : []),
    ];
  }
}
