/**
 * The cluster's store on one of several managers: its etcd member, the relay to the other members, and the leadership.
 *
 *     start ──▶ most managers are reachable ──▶ onOpen ──▶ onLeading ⇄ onFollowing
 */

import type { TLSSocket } from "node:tls";
import { type Clock, delay, within } from "../../base/clock.ts";
import { removeFile } from "../../base/disk/files.ts";
import { SystemError, UnavailableError } from "../../base/errors.ts";
import { type Startable, stopAll } from "../../base/lifecycle.ts";
import type { Logger } from "../../base/logger.ts";
import type { Meters } from "../../base/metrics/meters.ts";
import type { NodeCertificates } from "../../shared/certificates/node-certificates.ts";
import { DriverStore } from "../store/driver-store.ts";
import { type Lineage, lineageOf } from "../store/queries/lineage.ts";
import { retireSqlite } from "../store/retired-sqlite.ts";
import type { Revision } from "../store/store.ts";
import type { StoreSuccessor } from "../store/store-copy.ts";
import { MissingKeyError, type StoreKeys } from "../store/store-keys.ts";
import { CopyCheck } from "./copy-check.ts";
import type { StoreDigest } from "./digest.ts";
import { DiskWatch } from "./disk-watch.ts";
import { Elections } from "./elections.ts";
import { erasePlainValues } from "./erase-plain-values.ts";
import { EtcdDriver } from "./etcd-driver.ts";
import { type EtcdBeginning, EtcdMember } from "./etcd-member.ts";
import { findEtcd } from "./etcd-program.ts";
import { HistoryTrimmer } from "./history-trimmer.ts";
import { Leadership } from "./leadership.ts";
import { MajorityWait } from "./majority-wait.ts";
import { connectToManager, STORE_PROTOCOL } from "./manager-link.ts";
import { Membership } from "./membership.ts";
import { MovedManagers } from "./moved-managers.ts";
import { Quota } from "./quota.ts";
import { Relay } from "./relay.ts";
import {
  concernsManagers,
  etcdDirectory,
  hasEtcdData,
  type ManagerAddresses,
  managersOf,
  StoreBackendFile,
} from "./store-backend-file.ts";

/** The directory of etcd's sockets. It is empty after a boot. */
export const ETCD_RUN_DIR = "/run/weft/etcd";
const REPAIR = "restart weft daemon, which then gets it from the other managers";
/** The time for etcd to start when a store moves to it. Then the move fails. */
const START_MS_MAX = 30_000;
/** The delay between two attempts to open the store. */
const OPEN_AGAIN_MS = 200;
/** The time from a start with data on the disk until the members are stored again, and between two attempts. */
const STORE_VOTES_MS = 60_000;
/** An etcd that does not answer in this time is not ready. */
const READY_MS = 1_000;
const CAUGHT_UP_POLL_MS = 5;
/** The time that a read waits for a revision. It never comes while this manager's etcd is down, as on a full disk. */
const REFRESHED_MS_MAX = 5_000;
/** A manager that takes over the leadership checks its etcd at this interval, for TAKE_OVER_MS_MAX at most. */
const TAKE_OVER_POLL_MS = 5;
const TAKE_OVER_MS_MAX = 1_000;
/** A manager is shown as unreachable after this time without data from its etcd. */
const UNREACHABLE_MS = 3_000;

export interface ReplicatedStoreComponents {
  readonly clock: Clock;
  readonly log: Logger;
  readonly meters?: Meters;
}

export interface ReplicatedStoreInit {
  readonly certificates: NodeCertificates;
  /** The directory of the cluster's store. */
  readonly storeDir: string;
  readonly keys: StoreKeys;
  readonly runDir?: string;
  /** The path of an etcd program that replaces Weft's own. */
  readonly program?: string | undefined;
  readonly electionMs?: number | undefined;
  readonly onOpen: (store: DriverStore) => void;
  /** Whether this manager can lead. */
  readonly mayLead: () => Promise<boolean>;
  /** Called when this manager has become the leader. `onFollowing` is not called before this has resolved. */
  readonly onLeading: () => Promise<void>;
  readonly onFollowing: () => Promise<void>;
  /**
   * Connects to the manager that gets the leadership. The returned function makes that manager check its etcd at once,
   * and resolves when it leads.
   */
  readonly prepareHeir: (nodeID: string) => Promise<() => Promise<unknown>>;
  /** Called when the store cannot follow the other managers and must be opened again. */
  readonly onStale: () => void;
  /** Called each time that etcd ends with `hasLostEntries`. */
  readonly onLostEntries: () => void;
  /** Calls `digest` on another manager. */
  readonly askDigest: (nodeID: string, revision: Revision) => Promise<StoreDigest>;
  /** Gets the present keys from the other managers. */
  readonly onMissingKey: () => Promise<void>;
}

export class ReplicatedStore implements Startable {
  readonly membership: Membership;
  readonly moved: MovedManagers;
  readonly quota: Quota;
  readonly elections: Elections;
  readonly #components: ReplicatedStoreComponents;
  readonly #init: ReplicatedStoreInit;
  readonly #nodeID: string;
  readonly #dataDir: string;
  readonly #file: StoreBackendFile;
  readonly #member: EtcdMember;
  readonly #relay: Relay;
  readonly #driver: EtcdDriver;
  readonly #leadership: Leadership;
  readonly #disk: DiskWatch;
  readonly #stopped = new AbortController();
  #managers: ManagerAddresses;
  #lineage: Lineage | undefined;
  #store: DriverStore | undefined;
  #copyCheck: CopyCheck | undefined;
  #opening: Promise<void> | undefined;
  #unsubscribe = () => {};
  #isStopping = false;

  constructor(components: ReplicatedStoreComponents, init: ReplicatedStoreInit) {
    const { clock, log } = components;
    const { certificates, storeDir, electionMs, runDir = ETCD_RUN_DIR } = init;
    this.#components = components;
    this.#init = init;
    this.#nodeID = certificates.identity.nodeID;
    this.#file = new StoreBackendFile(storeDir);
    this.#managers = this.#file.read() ?? {};
    this.#lineage = this.#file.readLineage();
    const nodeID = this.#nodeID;
    const program = findEtcd(init.program);
    const dataDir = etcdDirectory(storeDir);
    this.#dataDir = dataDir;
    const onExpelled = () => this.#onExpelled();
    this.#member = new EtcdMember({
      program,
      nodeID,
      dataDir,
      runDir,
      electionMs,
      onExpelled,
      onLostEntries: init.onLostEntries,
      clock,
      log,
    });
    const { client } = this.#member;
    this.membership = new Membership({ client, clock });
    this.moved = new MovedManagers({
      clock,
      log,
      stored: () => this.#managers,
      connect: (at) => connectToManager(at, STORE_PROTOCOL, certificates),
    });
    const connect = (peer: string) => this.moved.connect(peer);
    this.#relay = new Relay({ nodeID, runDir, clock, log, connect });
    this.#stopped.signal.addEventListener("abort", () => this.moved.stop());
    this.quota = new Quota({ client, clock, log, freeBytes: () => this.#disk.freeBytes });
    this.#stopped.signal.addEventListener("abort", () => void this.quota.stop());
    const trimmer = new HistoryTrimmer({ client, clock, log });
    this.#stopped.signal.addEventListener("abort", () => void trimmer.stop());
    this.#driver = new EtcdDriver({
      client,
      nodeID,
      clock,
      isFenced: true,
      codec: init.keys,
      quota: this.quota,
      onCommit: (transactions) => trimmer.noteCommit(transactions),
      hasMajority: () => !this.#isStopping && this.hasMajority,
      onStale: (reason) => this.#reload(reason),
    });
    this.#disk = new DiskWatch({
      directory: storeDir,
      clock,
      log,
      handOver: () => this.handOver(),
    });
    this.elections = new Elections(clock, components.meters?.elections);
    this.#leadership = new Leadership({
      nodeID,
      client,
      clock,
      log,
      electionMs,
      driver: this.#driver,
      onTerm: (term) => this.elections.noteTerm(term),
      quietMs: (peer) => this.#relay.quietMs(peer),
      mayLead: init.mayLead,
      isRemoved: async () =>
        this.isDemoted && !(await this.membership.list()).some((each) => each.nodeID === nodeID),
      onGained: async () => {
        await this.#reach(this.#driver.newest, () => {});
        await init.onLeading();
      },
      onLost: init.onFollowing,
    });
  }

  /**
   * Starts the etcd member with its data on the disk, or as a new member that joins `members`. The store opens when
   * most managers are reachable. `isAlone` removes the other managers' members, which are lost.
   */
  start(members?: readonly string[], isAlone = false): void {
    if (isAlone) this.#managers = {};
    retireSqlite(this.#init.storeDir);
    if (members !== undefined) this.#startMember({ kind: "join", members });
    else if (isAlone) this.#startMember({ kind: "alone" });
    else if (hasEtcdData(this.#dataDir)) this.#startMember({ kind: "new" });
    else throw new SystemError(`the cluster's state is missing in ${this.#dataDir}: ${REPAIR}`);
    // It rejects only when this manager stops.
    if (members === undefined) this.#storeVotes().catch(() => {});
    this.#opening = this.#open().catch((error: unknown) => {
      if (!this.#stopped.signal.aborted) this.#components.log.error("no store", { error });
    });
  }

  /** Moves the store of the only manager into etcd. That manager stays the leader. */
  async adopt(store: DriverStore): Promise<void> {
    // An interrupted move may have left data.
    removeFile(this.#dataDir);
    this.#startMember({ kind: "new" });
    const starting = this.#member.ready(this.#stopped.signal);
    if (!(await within(this.#components.clock, START_MS_MAX, starting))) {
      starting.catch(() => {});
      throw new UnavailableError("etcd does not start; 'weft daemon --log-level debug' logs why");
    }
    const managers = managersOf(store.view());
    await store.moveTo(this.#driver, () => this.#file.write(managers));
    retireSqlite(this.#init.storeDir);
    this.#store = store;
    this.#followManagers(store);
    this.#checkCopy(store);
    this.#leadership.start(true);
  }

  /**
   * Moves the store of the only manager to `next`, and ends its etcd member. Resolves with whether this manager still
   * leads, because etcd may have stopped meanwhile.
   */
  async moveTo(next: StoreSuccessor): Promise<boolean> {
    if (this.#store === undefined) throw new UnavailableError("the store is not open");
    await this.#store.moveTo(next, () => this.#file.remove());
    const isLeading = await this.#leadership.abandon();
    this.#stopped.abort();
    this.#unsubscribe();
    await stopAll([() => this.#disk.stop(), () => this.#relay.stop(), () => this.#member.stop()]);
    removeFile(this.#dataDir);
    return isLeading;
  }

  get isLeading(): boolean {
    return this.#leadership.isLeading;
  }

  /** The leading manager. Undefined if this manager knows no leader, or cannot reach it. */
  get leader(): { readonly nodeID: string; readonly addr: string } | undefined {
    const nodeID = this.#driver.leader;
    const addr = nodeID === undefined ? undefined : this.managers[nodeID];
    if (nodeID === undefined || addr === undefined) return undefined;
    const isThere = nodeID === this.#nodeID ? this.isLeading : this.isReachable(nodeID);
    return isThere && !this.#leadership.isLeaderless ? { nodeID, addr } : undefined;
  }

  /** The time since this manager's etcd last knew a leader. */
  get leaderlessMs(): number {
    return this.#leadership.leaderlessMs;
  }

  /** Whether the store has this manager's node as a worker. */
  get isDemoted(): boolean {
    return this.#store?.view().get("node", this.#nodeID)?.spec.role === "worker";
  }

  get managers(): ManagerAddresses {
    return this.moved.addresses;
  }

  /** Known without a quorum too, if this manager has read the store before. */
  get lineage(): Lineage | undefined {
    return this.#lineage;
  }

  /** Whether etcd has just ended, because it lacks entries that it has confirmed to the leader. */
  get hasLostEntries(): boolean {
    return this.#member.hasLostEntries;
  }

  isReachable(nodeID: string): boolean {
    return this.quietMs(nodeID) < UNREACHABLE_MS;
  }

  /** Whether most managers are reachable. Their etcd members send data also while they wait for their disks. */
  get hasMajority(): boolean {
    const others = Object.keys(this.#managers).filter((nodeID) => nodeID !== this.#nodeID);
    const reachable = others.filter((nodeID) => this.isReachable(nodeID));
    return 2 * (reachable.length + 1) > others.length + 1;
  }

  /** Takes over a connection from another manager's relay. Returns false if the node is no manager. */
  accept(socket: TLSSocket, nodeID: string): boolean {
    if (this.#managers[nodeID] === undefined) return false;
    if (socket.remoteAddress !== undefined) this.moved.noteSource(nodeID, socket.remoteAddress);
    this.#relay.accept(socket, nodeID);
    return true;
  }

  /**
   * Resolves when this manager's copy has everything that was committed before the call. Rejects while most managers
   * are unreachable.
   */
  async refresh(deadlineMs: number): Promise<void> {
    const revision = await this.#driver.currentRevision(deadlineMs);
    const { clock } = this.#components;
    const until = clock.monotonic() + REFRESHED_MS_MAX;
    await this.#reach(revision, () => {
      if (clock.monotonic() > until)
        throw new UnavailableError("this manager is behind the leader");
    });
  }

  /** Resolves when this manager's copy has a change that the leader has made. It waits as long as a change does. */
  async caughtUp(revision: Revision): Promise<void> {
    const wait = new MajorityWait(this.#components.clock, () => this.hasMajority);
    await this.#reach(revision, () => wait.check());
  }

  /** `check` ends the wait by throwing. */
  async #reach(revision: Revision, check: () => void): Promise<void> {
    while ((this.#store?.view().revision ?? 0) < revision) {
      check();
      await delay(this.#components.clock, "replica", CAUGHT_UP_POLL_MS, this.#stopped.signal);
    }
  }

  /** Whether this manager's etcd answers. It does so when it has applied all entries up to its start. */
  isReady(): Promise<boolean> {
    return this.#member.client.status(READY_MS).then(
      () => true,
      () => false,
    );
  }

  /** This manager's digest, at this revision or a later one. */
  async digest(revision: Revision): Promise<StoreDigest> {
    if (this.#copyCheck === undefined) throw new UnavailableError("the store is not open");
    return await this.#copyCheck.digest(revision);
  }

  /** Hands the leadership to another manager, if one can take it. Resolves when that manager leads. */
  async handOver(): Promise<void> {
    if (!this.isLeading) return;
    const heirs = await this.membership.heirs((id) => id !== this.#nodeID && this.isReachable(id));
    for (const heir of heirs) {
      // The connection comes first, because writes wait from the handover until the heir leads.
      const notify = await this.#init.prepareHeir(heir.nodeID).catch(() => undefined);
      if (notify === undefined) continue;
      await Promise.all([this.membership.handOver(heir), notify()]);
      return;
    }
  }

  /**
   * Called when another manager hands its leadership to this one. Resolves when this manager leads, or did not get the
   * leadership in time.
   */
  async takeOver(): Promise<void> {
    const { clock } = this.#components;
    const until = clock.monotonic() + TAKE_OVER_MS_MAX;
    while (!this.isLeading && clock.monotonic() < until) {
      this.#leadership.check();
      await delay(clock, "take over", TAKE_OVER_POLL_MS, this.#stopped.signal);
    }
  }

  /** Removes values that are not encrypted from this member's files. */
  async erasePlainValues(signal: AbortSignal): Promise<void> {
    // This takes more room at first.
    if (this.#disk.problem !== "") throw new UnavailableError(this.#disk.problem);
    const { clock } = this.#components;
    await erasePlainValues({ client: this.#member.client, dataDir: this.#dataDir, clock, signal });
  }

  /** The warning about a nearly full disk. Empty if there is enough space. */
  get diskProblem(): string {
    return this.#disk.problem;
  }

  /** The time since the last data from that manager's etcd. A leader sends several heartbeats a second. */
  quietMs(nodeID: string): number {
    return nodeID === this.#nodeID ? 0 : this.#relay.quietMs(nodeID);
  }

  /** Lets writes wait only for seconds from here on, so that slow disks do not hold up the daemon's stop. */
  prepareStop(): void {
    this.#isStopping = true;
  }

  async stop(): Promise<void> {
    this.#stopped.abort();
    this.#unsubscribe();
    await stopAll([
      () => this.#disk.stop(),
      () => this.#leadership.stop(),
      () => this.#opening,
      () => this.#store?.close(),
      () => this.#driver.close(),
      () => this.#relay.stop(),
      () => this.#member.stop(),
    ]);
  }

  #startMember(beginning: EtcdBeginning): void {
    this.#member.start(beginning);
    this.#disk.start();
    this.quota.start();
    this.#relay.setPeers(Object.keys(this.#managers));
  }

  #checkCopy(store: DriverStore): void {
    const isOther = (nodeID: string) => nodeID !== this.#nodeID && this.isReachable(nodeID);
    const check = new CopyCheck({
      ...this.#components,
      store,
      ask: this.#init.askDigest,
      others: () => Object.keys(this.#managers).filter(isOther),
      readDigest: () => this.#driver.readDigest(),
      onWrong: () => this.#reload("its copy differs from etcd"),
    });
    this.#copyCheck = check;
    this.#stopped.signal.addEventListener("abort", () => void check.stop());
    check.start();
  }

  /** Repairs the records of earlier versions of etcd. A later time keeps it apart from changes of the members. */
  async #storeVotes(): Promise<void> {
    const { clock, log } = this.#components;
    for (;;) {
      await delay(clock, "etcd's members", STORE_VOTES_MS, this.#stopped.signal);
      try {
        return await this.membership.storeVotes();
      } catch (error) {
        log.debug("etcd's members are not stored again yet", { error });
      }
    }
  }

  #reload(reason: string): void {
    this.#components.log.warn("this manager reads the cluster's state again", { reason });
    this.#init.onStale();
  }

  /** Removes the useless data, and has this manager started again without it. */
  #onExpelled(): void {
    const hasOthers = Object.keys(this.#managers).some((nodeID) => nodeID !== this.#nodeID);
    if (this.#stopped.signal.aborted || !hasOthers) return;
    const level = this.isDemoted ? "info" : "warn";
    this.#components.log[level]("the other managers have removed this one's etcd member");
    this.#member.giveUp();
    removeFile(this.#dataDir);
    this.#init.onStale();
  }

  async #open(): Promise<void> {
    const { clock, log, meters } = this.#components;
    const { signal } = this.#stopped;
    for (;;) {
      await this.#member.ready(signal);
      try {
        const stored = await this.#driver.load();
        signal.throwIfAborted();
        const { keys } = this.#init;
        const components = { driver: this.#driver, clock, log: log.child("store"), meters, keys };
        this.#store = new DriverStore(components, stored, await this.#driver.readSecrets());
        break;
      } catch (error) {
        signal.throwIfAborted();
        if (error instanceof MissingKeyError) await this.#init.onMissingKey().catch(() => {});
        log.debug("the store cannot be read yet", { error });
        await delay(clock, "store", OPEN_AGAIN_MS, signal);
      }
    }
    this.#followManagers(this.#store);
    this.#checkCopy(this.#store);
    this.#init.onOpen(this.#store);
    this.#leadership.start();
  }

  /** Stores the managers' addresses and the lineage, which the next start needs before it can read the store. */
  #followManagers(store: DriverStore): void {
    const update = () => {
      const managers = managersOf(store.view());
      const lineage = lineageOf(store.view());
      const known = JSON.stringify([this.#managers, this.#lineage]);
      if (JSON.stringify([managers, lineage]) === known) return;
      this.#managers = managers;
      this.#lineage = lineage;
      this.#relay.setPeers(Object.keys(managers));
      try {
        this.#file.write(managers, lineage);
      } catch (error) {
        this.#components.log.error("the managers' addresses are not on disk", { error });
      }
    };
    update();
    this.#unsubscribe = store.subscribe(({ changes }) => {
      if (concernsManagers(changes)) update();
    });
  }
}
