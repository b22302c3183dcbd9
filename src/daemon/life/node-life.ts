/** Changes what a node is at a user's request: it creates, joins, unlocks or leaves a cluster. */

import { existsSync } from "node:fs";
import { delay } from "../../base/clock.ts";
import { ConflictError, UnavailableError } from "../../base/errors.ts";
import type { Startable } from "../../base/lifecycle.ts";
import { isOfIPv6 } from "../../base/net/ip-address.ts";
import { SwarmLockedError } from "../../manager/store/store-keys.ts";
import { readHostRoutes } from "../../node/agent/host/host-routes.ts";
import { hostAddresses } from "../../node/agent/node-describer.ts";
import { canEncrypt } from "../../node/agent/node-encryption.ts";
import { ownInterfaces } from "../../node/keeper/own-interfaces.ts";
import { joinCluster, keepJoinKey } from "../../shared/certificates/join.ts";
import type { InitRequest, JoinRequest, ReconnectRequest } from "../api/request/backend.ts";
import { advertisedHostOf } from "../host/advertised-address.ts";
import { callAnyManager } from "../manager/manager-calls.ts";
import { NodeEventHandler } from "./node-events.ts";
import { NodeRunner, type RunnerComponents } from "./node-runner.ts";
import { reconnect } from "./reconnect.ts";
import { stateAnew, stateOfInit, stateOfJoin } from "./requested-state.ts";
import { becomeManager, releaseManager } from "./role-change.ts";
import type { NodeInit, RunningNode } from "./running-node.ts";
import type { SavedState } from "./saved-state.ts";

export interface NodeComponents extends RunnerComponents {
  /** Throws when this host cannot be part of a Weft cluster: its Engine is in swarm mode itself, for one. */
  readonly checkHost: () => Promise<void>;
}

const ALREADY_MEMBER =
  'This node is already part of a swarm. Use "docker swarm leave" to leave this swarm and join another one.';
const HALTED_MEMBER = "This node is part of a swarm and could not continue: see 'docker info'";
export const NO_MEMBER = "This node is not part of a swarm";
const LAST_MANAGER =
  "You are attempting to leave the swarm on a node that is participating as a manager. " +
  "Removing the last manager erases all current state of the swarm. Use `--force` to ignore this message.";

const LEAVING_LOCKED =
  "Swarm is encrypted and locked. Please unlock it first or use `--force` to ignore this message.";

/** The text of Docker. */
const STILL_JOINING =
  "Timeout was reached before node joined. The attempt to join the swarm will continue in the background. " +
  'Use the "docker info" command to see the current swarm status of your node.';

/** The time that a leaving worker waits for its first session. Then it leaves without telling a manager. */
const LEAVE_SESSION_MS_MAX = 5_000;
/** The time that a join waits for the store of a new manager. Then the node joins in the background. */
const MANAGER_READY_MS_MAX = 60_000;
const MANAGER_READY_POLL_MS = 25;
/** The time that a join waits until 'docker node ls' shows the manager as reachable. */
const MANAGER_COUNTED_MS_MAX = 5_000;
/** The time that `swarm init` and a join wait for the node's first session, as in Docker. It then begins in the background. */
const SESSION_MS_MAX = 20_000;
/** The time from the beginning of a role change in which requests wait for its end. Later ones see it in progress. */
const SETTLED_MS_MAX = 20_000;
const SETTLED_POLL_MS = 25;

export class NodeLife implements Startable {
  readonly #components: NodeComponents;
  readonly #dataDir: string;
  readonly #runner: NodeRunner;
  #isJoining = false;
  /** The time at which a request first met the present change. */
  #unsettledAt: number | undefined;

  constructor(components: NodeComponents, init: NodeInit) {
    this.#components = components;
    this.#dataDir = init.dataDir;
    const events = (runner: NodeRunner) => new NodeEventHandler(components, runner);
    this.#runner = new NodeRunner(components, init, events);
  }

  /** Undefined while this node is part of no cluster, or cannot continue. */
  get running(): RunningNode | undefined {
    return this.#runner.running;
  }

  /** The reason why this node cannot work as a member. Empty if there is none. */
  get problem(): string {
    return this.#runner.problem;
  }

  get isJoining(): boolean {
    return this.#isJoining;
  }

  /** This member's node ID while its components restart, as in a change of its role. */
  get restartingID(): string | undefined {
    return this.#runner.restartingID;
  }

  /** Resolves when the components run in the role that the cluster gives this node, or after SETTLED_MS_MAX. */
  async settled(): Promise<void> {
    const { clock } = this.#components;
    while (this.restartingID !== undefined || this.running?.manager?.isChanging === true) {
      this.#unsettledAt ??= clock.monotonic();
      if (clock.monotonic() - this.#unsettledAt >= SETTLED_MS_MAX) return;
      await delay(clock, "role change", SETTLED_POLL_MS);
    }
    this.#unsettledAt = undefined;
  }

  /** Starts the node with the role that it had before the daemon ended. */
  start(): Promise<void> {
    return this.#runner.start();
  }

  stop(): Promise<void> {
    return this.#runner.stop();
  }

  /** `docker swarm unlock` */
  unlock(unlockKey: string): Promise<void> {
    return this.#runner.change(async () => {
      if (this.running?.isLocked !== true) throw new ConflictError("swarm is not locked");
      await this.#runner.unlock(unlockKey);
    });
  }

  /** `weft reconnect` */
  reconnect(request: ReconnectRequest): Promise<void> {
    return this.#runner.change(async () => {
      const { running, file } = this.#runner;
      if (running === undefined)
        throw new UnavailableError(file.read() === undefined ? NO_MEMBER : HALTED_MEMBER);
      await reconnect({ runner: this.#runner, running, log: this.#components.log }, request);
    });
  }

  /** Resolves when the cluster shows this node as ready, so that the next command can name it. */
  async init(request: InitRequest): Promise<string> {
    const nodeID = await this.#runner.change(async () => {
      if (request.forceNewCluster) {
        // A manager that failed to start still has its cluster on disk.
        const before =
          this.running?.state ?? this.#runner.file.read() ?? (await this.#rebuiltState());
        if (this.running?.isLocked === true) throw new SwarmLockedError();
        if (before?.role === "manager") return await this.#beginAnew(request, before);
      }
      await this.#checkFree();
      const { state, dataPathAddr } = stateOfInit(request);
      const { createCluster } = await import("./new-cluster.ts");
      const { store, certificates } = await createCluster(this.#components, {
        ...request,
        dataPathAddr,
        dataDir: this.#dataDir,
        advertiseAddr: state.advertiseAddr,
        hostRoutes: readHostRoutes(),
        hasIPv6: hostAddresses(ownInterfaces()).some(isOfIPv6),
        canEncrypt: await canEncrypt(this.#components.datapath.encryption),
      });
      const { nodeID } = certificates.identity;
      await this.#orNoMember(() =>
        this.#runner.begin({ nodeID, role: "manager", ...state }, certificates, { store }),
      );
      return nodeID;
    });
    await this.running?.member.connected(SESSION_MS_MAX);
    return nodeID;
  }

  /** Resolves when the managers show this node as ready, so that the next command can name it. */
  async join(request: JoinRequest): Promise<void> {
    const isManager = await this.#runner.change(async () => {
      await this.#checkFree();
      this.#isJoining = true;
      try {
        return await this.#join(request);
      } finally {
        this.#isJoining = false;
      }
    });
    if (isManager) await this.#hasStore();
    await this.running?.member.connected(SESSION_MS_MAX);
  }

  /** Resolves with whether the node is a manager. */
  async #join(request: JoinRequest): Promise<boolean> {
    const { state, dataPathAddr } = stateOfJoin(request);
    const certificates = await joinCluster({
      dataPathAddr,
      dataDir: this.#dataDir,
      clock: this.#components.clock,
      remoteAddrs: state.managers,
      // A token from a file that was saved on Windows has a line end.
      token: request.joinToken.trim(),
      availability: request.availability,
      advertiseAddr: advertisedHostOf(state.advertiseAddr),
      hostRoutes: readHostRoutes(),
    });
    const { nodeID, role } = certificates.identity;
    const member: SavedState = { nodeID, role, ...state };
    const isManager = role === "manager";
    try {
      await this.#orNoMember(() =>
        isManager
          ? becomeManager(this.#runner, member, certificates)
          : this.#runner.begin(member, certificates),
      );
    } catch (error) {
      if (isManager) {
        const release = callAnyManager(state.managers, certificates, "release", { nodeID });
        await release.catch(() => {});
      }
      // The managers already know this node. With its key, the next join is for the same member.
      keepJoinKey(this.#runner.certificatesDir, certificates.material.key);
      throw error;
    }
    return isManager;
  }

  leave(force: boolean): Promise<void> {
    return this.#runner.change(async () => {
      const { running, file } = this.#runner;
      if (running === undefined)
        throw new UnavailableError(file.read() === undefined ? NO_MEMBER : HALTED_MEMBER);
      if (running.isLocked && !force) throw new UnavailableError(LEAVING_LOCKED);
      if (running.manager !== undefined && !force) throw new UnavailableError(LAST_MANAGER);
      // A worker that has just started, as after its demotion, has no session yet in which it could report this.
      if (running.manager === undefined && !running.isLocked)
        await running.member.connected(LEAVE_SESSION_MS_MAX);
      await releaseManager(running).catch((error: unknown) =>
        this.#components.log.warn("the other managers do not know that this one leaves", { error }),
      );
      await this.#runner.leave();
    });
  }

  /**
   * `swarm init --force-new-cluster`: this manager continues alone, with all objects of the cluster. If the manager
   * cannot listen at the request's addresses, it continues as before.
   */
  async #beginAnew(request: InitRequest, before: SavedState): Promise<string> {
    const state = stateAnew(request, before);
    try {
      await this.#runner.restart(state, true);
      const manager = this.running?.manager;
      await manager?.forgetOthers();
      await manager?.setAddress(state.advertiseAddr, state.dataPathAddr);
      this.#runner.file.write(this.running?.state ?? state);
    } catch (error) {
      await this.#runner.halt();
      throw error;
    }
    return before.nodeID;
  }

  async #checkFree(): Promise<void> {
    if (this.running !== undefined) throw new UnavailableError(ALREADY_MEMBER);
    // A new cluster's store would replace the old one.
    if (this.#runner.file.read() !== undefined) throw new UnavailableError(HALTED_MEMBER);
    const module = await this.#storedClusterModule();
    await module?.refuseStoredCluster({ ...this.#components, dataDir: this.#dataDir });
    await this.#components.checkHost();
  }

  async #rebuiltState(): Promise<SavedState | undefined> {
    const module = await this.#storedClusterModule();
    return await module?.rebuildSavedState({ ...this.#components, dataDir: this.#dataDir });
  }

  /** Undefined without a store. Loaded on demand: it imports the CA, which a worker does not need in memory. */
  async #storedClusterModule() {
    if (!existsSync(this.#runner.storeDir)) return undefined;
    return await import("./stored-cluster.ts");
  }

  /** Runs the start of a new member. After a failure, this host is no member. */
  async #orNoMember(start: () => Promise<void>): Promise<void> {
    try {
      await start();
    } catch (error) {
      await this.#runner.abandon().catch((failure: unknown) => {
        this.#components.log.error("what was begun could not all be undone", { error: failure });
      });
      throw error;
    }
  }

  /**
   * Resolves when this new manager can read the cluster's state, and the others count it as reachable. Other changes can
   * run meanwhile, because the manager has to join again if the others have removed it.
   */
  async #hasStore(): Promise<void> {
    const { clock } = this.#components;
    const until = clock.monotonic() + MANAGER_READY_MS_MAX;
    while (this.running?.manager?.isOpen !== true) {
      if (clock.monotonic() > until) throw new UnavailableError(STILL_JOINING);
      await delay(clock, "new manager", MANAGER_READY_POLL_MS);
    }
    await this.running.manager.counted(MANAGER_COUNTED_MS_MAX);
  }
}
