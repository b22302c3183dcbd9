/** The components of a node from its start as a member of a cluster until it stops. */

import type { TLSSocket } from "node:tls";
import { UnavailableError } from "../../base/errors.ts";
import { stopAll } from "../../base/lifecycle.ts";
import type { DriverStore } from "../../manager/store/driver-store.ts";
import type { StoreKeys } from "../../manager/store/store-keys.ts";
import type { ZoneInit } from "../../node/agent/mesh/answered-names.ts";
import type { NodeCertificates } from "../../shared/certificates/node-certificates.ts";
import type { NodeRole } from "../../shared/cluster/objects.ts";
import type { TaskAccess } from "../../shared/protocol/assignment.ts";
import type { ImageSource } from "../../shared/protocol/image-transfer.ts";
import {
  addressProblem,
  advertisedHostOf,
  listenHostOf,
  natOf,
} from "../host/advertised-address.ts";
import { OwnAddress } from "../host/own-address.ts";
import type { ManagerComponents, ManagerRole } from "../manager/manager-role.ts";
import { type MemberComponents, MemberRole } from "./member-role.ts";
import type { SavedState } from "./saved-state.ts";

export interface NodeInit {
  readonly dataDir: string;
  /** Addresses and domain of the DNS server for load balancers. */
  readonly zone?: ZoneInit;
  /**
   * Networks and interfaces of this host at which ports are answered, for services that name none themselves. All
   * addresses when absent.
   */
  readonly publishDefault?: readonly string[];
  /** The path of an etcd program that replaces Weft's own. */
  readonly etcd?: string | undefined;
  /** The time without the leader's heartbeat after which several managers elect another one. */
  readonly electionMs?: number | undefined;
  /** Called with a connection on which another node forwards its clients' requests. */
  readonly onApiConnection: (connection: TLSSocket, from: "manager" | "member") => void;
  /** Answers managers' requests for a task's container. */
  readonly serveTask: TaskAccess["serve"];
  readonly serveFiles: TaskAccess["serveFiles"];
}

/** The store for a manager's start: its own, or that of the managers that it joins. Neither if it only starts again. */
export interface ManagerBeginning {
  readonly store?: DriverStore;
  readonly joining?: readonly string[];
  readonly isAlone?: boolean;
  /** The keys of the store on the disk. */
  readonly keys?: StoreKeys;
}

export interface KnownManager {
  readonly nodeID: string;
  readonly addr: string;
}

/** The components' reports about the node itself. */
export interface NodeEvents {
  /** The managers' list of all managers. This node reached one at `foundAt`. */
  onManagers(managers: readonly KnownManager[], foundAt: string): void;
  /** The address fields of the running node's state have changed. */
  onAddress(running: RunningNode, before: SavedState): void;
  /** The managers do not know this node any more. */
  onRemoved(reason: string): void;
  /** The role that the managers give this node. */
  onRole(role: NodeRole): void;
  /** The manager must be started again, to read the whole store. */
  onStale(): void;
  /** The manager's etcd has ended, because it lacks entries that it has confirmed to the leader. */
  onLostEntries(): void;
}

export interface RunningNodeInit extends NodeInit {
  readonly events: NodeEvents;
  readonly state: SavedState;
  readonly certificates: NodeCertificates;
  /** The store for the manager's start. Absent on a worker, and on a manager that waits for the unlock key. */
  readonly beginning?: ManagerBeginning | undefined;
}

export class RunningNode {
  /**
   * The node's saved state. It changes when a worker receives other managers' addresses, and when the host's addresses
   * change.
   */
  state: SavedState;
  /** The managers, as they have listed themselves last. */
  remoteManagers: readonly KnownManager[];
  readonly certificates: NodeCertificates;
  /** The manager's part. Absent on a worker. */
  readonly manager: ManagerRole | undefined;
  readonly member: MemberRole;
  /** A manager that waits for the unlock key. It has no connection, and its tasks and ports continue. */
  readonly isLocked: boolean;
  readonly #ownAddress: OwnAddress;
  readonly #events: NodeEvents;

  private constructor(
    components: MemberComponents,
    init: RunningNodeInit,
    manager: ManagerRole | undefined,
  ) {
    const { state, certificates, dataDir, zone, publishDefault = [], events } = init;
    this.state = state;
    this.#ownAddress = new OwnAddress(components.clock);
    this.#events = events;
    this.remoteManagers = state.managers.map((addr) => ({ nodeID: "", addr }));
    this.certificates = certificates;
    this.manager = manager;
    this.isLocked = state.role === "manager" && manager === undefined;
    this.member = new MemberRole(components, {
      dataDir,
      certificates,
      zone,
      publishDefault,
      managers: state.managers,
      advertiseAddr: () => this.#followAddress(),
      addressProblem: () => {
        this.#followAddress();
        return this.addressProblem;
      },
      dataPathAddr: state.dataPathAddr,
      nat: natOf(state),
      listenHost: listenHostOf(state),
      onManagers: (managers, foundAt) => events.onManagers(managers, foundAt),
      onRemoved: (reason) => events.onRemoved(reason),
      onMembership: (nodeID, change) => manager?.onMembership(nodeID, change),
      onRole: (role) => events.onRole(role),
      serveTask: init.serveTask,
      serveFiles: init.serveFiles,
      isLocked: this.isLocked,
    });
  }

  /** Creates the components. Resolves when the manager's part runs. The caller starts `member`. */
  static async create(
    components: MemberComponents & Omit<ManagerComponents, "imageSource">,
    init: RunningNodeInit,
  ): Promise<RunningNode> {
    const { beginning } = init;
    if (beginning === undefined) return new RunningNode(components, init, undefined);
    const { certificates, dataDir, etcd, electionMs, onApiConnection, events } = init;
    // Loaded on demand. Workers need no memory for the modules that sign certificates.
    const { ManagerRole } = await import("../manager/manager-role.ts");
    const imageSource: ImageSource = {
      read: async (request) => await running?.member.images.read(request),
      pinIfPrivate: async (...image) => {
        if (running === undefined) throw new UnavailableError("the node is starting");
        return await running.member.images.pinIfPrivate(...image);
      },
    };
    const manager: ManagerRole = new ManagerRole(
      { ...components, imageSource },
      {
        ...beginning,
        dataDir,
        etcd,
        certificates,
        listenAddr: init.state.listenAddr,
        electionMs,
        onApiConnection,
        failedMembers: () => running?.failedMembers() ?? [],
        goneTasks: (nodeID) => running?.member.membership.goneTasks(nodeID) ?? [],
        isAliveInGossip: (nodeID) => running?.member.membership.isAlive(nodeID) ?? false,
        hasSession: () => running?.member.hasSession ?? false,
        backUpState: async (send) => {
          const { sendBackup } = await import("../recovery/backup.ts");
          const state = running?.state ?? init.state;
          const request = { allowsOutdated: false, send };
          await sendBackup({ dataDir, manager, state, clock: components.clock }, request);
        },
        onStale: () => events.onStale(),
        onLostEntries: () => events.onLostEntries(),
      },
    );
    let running: RunningNode | undefined;
    await manager.start();
    running = new RunningNode(components, init, manager);
    return running;
  }

  /** The address in `docker info`: the advertised one, else the one that the managers see. */
  get address(): string {
    const advertised = this.#followAddress();
    return advertised === "" ? (this.member.agent.address ?? "") : advertised;
  }

  /** The cause and the fix if a change of addresses keeps this node from working. Otherwise empty. */
  get addressProblem(): string {
    const { hasSession, agent } = this.member;
    return addressProblem(this.state, { hasSession, knownAt: agent.address });
  }

  /** Returns the advertised address. The session calls this for each change of the host's addresses. */
  #followAddress(): string {
    const before = this.state;
    this.state = this.#ownAddress.follow(before);
    if (this.state !== before) this.#events.onAddress(this, before);
    return advertisedHostOf(this.state.advertiseAddr);
  }

  /** Nodes that this node's gossip has declared dead. */
  failedMembers(): readonly string[] {
    const { members } = this.member.gossip();
    return members.filter(({ state }) => state === "dead").map(({ nodeID }) => nodeID);
  }

  async stop(): Promise<void> {
    await stopAll([() => this.member.stop(), () => this.manager?.stop()]);
  }
}
