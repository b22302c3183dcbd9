/**
 * The work of the leading manager: the control loops, the dispatcher, the rotation of keys and roots, the encryption of
 * the store, and the members of etcd.
 */

import type { Clock } from "../../base/clock.ts";
import { type Startable, stopAll } from "../../base/lifecycle.ts";
import type { Logger } from "../../base/logger.ts";
import { CertificateOrders } from "../../manager/acme/certificate-orders.ts";
import { openIssuer } from "../../manager/acme/open-issuer.ts";
import { Notifier } from "../../manager/alerts/notifier.ts";
import { callReceiver } from "../../manager/alerts/receiver.ts";
import { Autoscaler } from "../../manager/autoscaler/autoscaler.ts";
import { RootRotator } from "../../manager/ca/root-rotation.ts";
import { Dispatcher } from "../../manager/dispatcher/dispatcher.ts";
import { KeyRotation } from "../../manager/dispatcher/encryption/key-rotation.ts";
import { GossipKeys } from "../../manager/dispatcher/gossip-keys.ts";
import type { ReplicatedStore } from "../../manager/etcd/replicated-store.ts";
import { OneOffs } from "../../manager/one-offs/one-offs.ts";
import { startControlLoops } from "../../manager/orchestrator/control-loops.ts";
import { Rebalancer } from "../../manager/rebalancer/rebalancer.ts";
import { ReleaseKeeper } from "../../manager/releases/release-keeper.ts";
import type { OpenRepository } from "../../manager/snapshots/repository.ts";
import { Snapshots } from "../../manager/snapshots/snapshots.ts";
import type { BackUpState } from "../../manager/snapshots/take-snapshot.ts";
import type { DriverStore } from "../../manager/store/driver-store.ts";
import type { StoreKeys } from "../../manager/store/store-keys.ts";
import { MoveReaper } from "../../manager/volume-moves/move-reaper.ts";
import { VolumeController } from "../../manager/volumes/volume-controller.ts";
import { readHostRoutes } from "../../node/agent/host/host-routes.ts";
import { hasBrokenPath } from "../../shared/cluster/nodes/network-problems.ts";
import type { Plugins } from "../../shared/plugins/plugins.ts";
import type { ImageSource } from "../../shared/protocol/image-transfer.ts";
import { sightingOf } from "../api/weft/alerts/sighting.ts";
import { type OwnStatus, whyOf } from "../api/weft/reports/why.ts";
import { ClusterLock } from "./cluster-lock.ts";
import { ManagerMembers } from "./manager-members.ts";
import type { OtherManagers } from "./other-managers.ts";

export interface LeaderComponents {
  readonly store: DriverStore;
  readonly keys: StoreKeys;
  readonly clock: Clock;
  readonly log: Logger;
  /** This manager's own node. */
  readonly nodeID: string;
  readonly others: OtherManagers;
  /** Most of several managers have chosen this one, so its store has their last changes. */
  readonly isElected: boolean;
  /** The store comes from a backup, a repair or a forced cluster, so it may lack the last changes. */
  readonly mayBeOld: boolean;
  /** The store in etcd. Undefined on the only manager. */
  readonly replicated: () => ReplicatedStore | undefined;
  /** Whether the store is in etcd, or is being copied there. */
  readonly usesEtcd: () => boolean;
  /** Called when this manager has been the only one of a replicated store for some time. */
  readonly onAlone: () => void;
  /** Docker's plugins of this host. */
  readonly plugins: Plugins;
  readonly imageSource: ImageSource;
  readonly openRepository: OpenRepository;
  readonly backUpState: BackUpState;
  /** IDs of the tasks that a node has announced as gone in the gossip. */
  readonly goneTasks: (nodeID: string) => readonly string[];
  /** Whether this manager's gossip has the node as alive. */
  readonly isAliveInGossip: (nodeID: string) => boolean;
  readonly ownStatus: () => Omit<OwnStatus, "nodeID">;
}

/** The leader's components. A new set is created each time this manager becomes the leader. */
export class LeaderRole implements Startable {
  readonly dispatcher: Dispatcher;
  readonly gossipKeys: GossipKeys;
  readonly tunnelKeys: KeyRotation;
  readonly rootRotator: RootRotator;
  readonly lock: ClusterLock;
  readonly oneOffs: OneOffs;
  readonly snapshots: Snapshots;
  readonly notifier: Notifier;
  readonly #components: LeaderComponents;
  readonly #rebalancer: Rebalancer;
  readonly #autoscaler: Autoscaler;
  readonly #releases: ReleaseKeeper;
  readonly #moveReaper: MoveReaper;
  readonly #volumes: VolumeController;
  readonly #orders: CertificateOrders;
  readonly #ended = new AbortController();
  #loops: Startable | undefined;
  /** Keeps etcd's members in line with the nodes' roles. Present while the store is in etcd. */
  #members: ManagerMembers | undefined;

  constructor(components: LeaderComponents) {
    const { store, clock, log, nodeID, plugins, others, goneTasks, imageSource } = components;
    this.#components = components;
    this.dispatcher = new Dispatcher({
      store,
      clock,
      log,
      nodeID,
      plugins,
      imageSource,
      goneTasks,
      isAliveInGossip: components.isAliveInGossip,
      onGone: () => this.gossipKeys.shutOut(),
    });
    this.gossipKeys = new GossipKeys({
      secrets: store.secrets,
      clock,
      log,
      onKeys: (keys) => this.dispatcher.setGossipKeys(keys),
      isPathBroken: () => store.view().list("node").some(hasBrokenPath),
    });
    this.tunnelKeys = new KeyRotation({ store, clock, log });
    this.rootRotator = new RootRotator({ store, clock, log });
    this.#rebalancer = new Rebalancer({ store, clock, log });
    this.#autoscaler = new Autoscaler({
      store,
      clock,
      log,
      survey: () => this.dispatcher.surveyUsage(),
    });
    this.#releases = new ReleaseKeeper({ store, clock, log });
    this.notifier = new Notifier({
      store,
      clock,
      log,
      call: callReceiver,
      look: (snapshot, sinceMs) => {
        const status = { nodeID, ...components.ownStatus() };
        return sightingOf(
          snapshot,
          whyOf(snapshot, new URLSearchParams(), status, clock.now()),
          sinceMs,
        );
      },
    });
    this.#moveReaper = new MoveReaper({ store, clock, log });
    this.oneOffs = new OneOffs({ store, clock, log });
    this.snapshots = new Snapshots({
      ...components,
      reachFiles: (id) => this.dispatcher.relays.reachFiles(id),
    });
    this.#volumes = new VolumeController({ store, clock, log, plugins });
    this.#orders = new CertificateOrders({
      store,
      clock,
      log,
      openIssuer,
      challengesAnswered: (hosts, signal) => this.dispatcher.challengesAnswered(hosts, signal),
    });
    this.lock = new ClusterLock({
      ...components,
      isReplicated: components.usesEtcd,
      others: () => others.nodeIDs,
      exchange: (other, keys) => others.call(other, "keys", keys),
    });
  }

  /** Aborted when the role ends. */
  get signal(): AbortSignal {
    return this.#ended.signal;
  }

  async start(): Promise<void> {
    this.#loops = startControlLoops({ ...this.#components, hostRoutes: readHostRoutes });
    this.oneOffs.start();
    const { isElected, mayBeOld } = this.#components;
    await this.dispatcher.start({ isElected, mayBeOld });
    await this.gossipKeys.start();
    this.tunnelKeys.start();
    this.rootRotator.start();
    this.#volumes.start();
    this.#rebalancer.start();
    this.#autoscaler.start();
    this.#releases.start();
    this.notifier.start();
    this.#moveReaper.start();
    this.snapshots.start();
    this.#orders.start();
    // With several managers this waits for most of them, and the leader must not.
    if (this.#components.replicated() === undefined) await this.lock.apply();
    this.lock.start();
    this.followMembers();
  }

  /** Adds and removes etcd's members according to the nodes' roles, while the store is in etcd. */
  followMembers(): void {
    const replicated = this.#components.replicated();
    if (replicated === undefined || this.#members !== undefined) return;
    this.#members = new ManagerMembers({ ...this.#components, replicated });
    this.#members.start();
  }

  async stopMembers(): Promise<void> {
    const members = this.#members;
    this.#members = undefined;
    await members?.stop();
  }

  async stop(): Promise<void> {
    this.#ended.abort();
    await stopAll([
      () => this.oneOffs.stop(),
      () => this.snapshots.stop(),
      () => this.notifier.stop(),
      () => this.lock.stop(),
      () => this.stopMembers(),
      () => this.#orders.stop(),
      () => this.#autoscaler.stop(),
      () => this.#rebalancer.stop(),
      () => this.#releases.stop(),
      () => this.#moveReaper.stop(),
      () => this.#volumes.stop(),
      () => this.rootRotator.stop(),
      () => this.tunnelKeys.stop(),
      () => this.gossipKeys.stop(),
      () => this.dispatcher.stop(),
      () => this.#loops?.stop(),
    ]);
  }
}
