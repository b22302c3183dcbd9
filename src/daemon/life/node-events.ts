/** Follows what the managers send about this node itself: its role, its removal, and their addresses. */

import { existsSync } from "node:fs";
import type { Clock, Timer } from "../../base/clock.ts";
import { defined } from "../../base/data/defined.ts";
import { removeFile } from "../../base/disk/files.ts";
import { messageOf, UnavailableError } from "../../base/errors.ts";
import type { Logger } from "../../base/logger.ts";
import { hostOf } from "../../base/net/host-port.ts";
import { etcdDirectory } from "../../manager/etcd/store-backend-file.ts";
import type { NodeRole } from "../../shared/cluster/objects.ts";
import { movedTo } from "../host/own-address.ts";
import type { NodeRunner } from "./node-runner.ts";
import { becomeManager, becomeWorker } from "./role-change.ts";
import type { KnownManager, NodeEvents, RunningNode } from "./running-node.ts";
import { rememberedManagers, type SavedState } from "./saved-state.ts";

/** The pause after a failed change of the role. The attempt may have restarted this node's components. */
const ROLE_RETRY_MS = 5_000;

export class NodeEventHandler implements NodeEvents {
  readonly #components: { readonly clock: Clock; readonly log: Logger };
  readonly #runner: NodeRunner;
  /** The role that the managers gave this node last. */
  #role: NodeRole = "worker";
  #roleRetry: Timer | undefined;
  /** The manager that has sent the last list of managers. During a session, that is the leader. */
  #senderID: string | undefined;

  constructor(components: { readonly clock: Clock; readonly log: Logger }, runner: NodeRunner) {
    this.#components = components;
    this.#runner = runner;
  }

  onManagers(managers: readonly KnownManager[], foundAt: string): void {
    const { running } = this.#runner;
    if (running === undefined) return;
    running.remoteManagers = managers;
    this.#senderID = managers.find(({ addr }) => addr === foundAt)?.nodeID;
    const { state } = running;
    // A manager connects to its own port. A worker stores the managers' present addresses.
    if (state.role === "manager") {
      if (!isUnlisted(running)) return;
      if (running.manager?.isOpen === true) this.onRole(this.#role);
      else this.#joinAgain();
      return;
    }
    const advertised = managers.map(({ addr }) => addr);
    const known = rememberedManagers(advertised, [foundAt, ...state.managers]);
    if (known.join() === state.managers.join()) return;
    running.state = { ...state, managers: known };
    try {
      this.#runner.file.write(running.state);
    } catch (error) {
      // On a full disk the node still uses the new addresses.
      this.#components.log.error("the managers' addresses are not on disk", { error });
    }
  }

  onAddress(running: RunningNode, before: SavedState): void {
    if (this.#runner.running !== running) return;
    const { file } = this.#runner;
    const { advertiseAddr, advertiseHasNetwork, floatingAddrs, listenAddr } = running.state;
    try {
      // The file may already have the node's next role.
      const moved = movedTo(file.read() ?? before, hostOf(advertiseAddr));
      file.write({ ...moved, ...defined({ advertiseHasNetwork, floatingAddrs }) });
    } catch (error) {
      this.#components.log.error("this node's address is not on disk", { error });
    }
    if (running.manager === undefined || listenAddr === before.listenAddr) return;
    this.#restart(({ state }) => this.#runner.restart(state));
  }

  /** The role comes with each session. A failed change is repeated after a pause, also if the next session comes before. */
  onRole(role: NodeRole): void {
    this.#role = role;
    if (this.#roleRetry === undefined) void this.#followRole();
  }

  async #followRole(): Promise<void> {
    const { clock, log } = this.#components;
    try {
      // The role may change again while this call waits for its turn.
      await this.#runner.change(() => this.#changeRole(this.#role));
    } catch (error) {
      log.error("this node does not have its new role yet", { role: this.#role, error });
      this.#roleRetry?.cancel();
      this.#roleRetry = clock.timer("role", ROLE_RETRY_MS, () => {
        this.#roleRetry = undefined;
        void this.#followRole();
      });
    }
  }

  async #changeRole(role: NodeRole): Promise<void> {
    const { running, storeDir } = this.#runner;
    if (running === undefined) return;
    const { certificates, member } = running;
    if (running.state.role === role) {
      // The daemon may have ended before a demoted manager had its new certificate.
      await member.renewCertificate(role);
      // A manager that lost its data keeps the store's copies until it is known to stay a worker. They contain secrets.
      if (role === "worker" && existsSync(storeDir)) this.#runner.removeStore();
      if (running.manager?.isOpen === true && isUnlisted(running)) await this.#askAgain(running);
      else await this.#replaceOutdatedMember(running);
      return;
    }
    this.#components.log.info("this node gets another role", { role });
    if (role === "worker") return await becomeWorker(this.#runner, running);
    await member.renewCertificate(role);
    try {
      await becomeManager(this.#runner, running.state, certificates);
    } catch (error) {
      // The node continues as a worker.
      certificates.protect(undefined);
      this.#runner.file.write(running.state);
      throw error;
    }
  }

  /**
   * This manager has missed a demotion and the promotion after it, so it has no etcd member. Its data stays until a
   * quorum of the others has admitted it.
   */
  async #askAgain(running: RunningNode): Promise<void> {
    const { manager } = running;
    if (manager?.replicated === undefined) return;
    // The list may be that of a deposed leader. A removed member loses its leader before the next attempt.
    if (manager.replicated.leader !== undefined) {
      throw new UnavailableError(
        "the leader does not list this manager, whose etcd still follows one",
      );
    }
    this.#components.log.warn("the other managers do not count this one, so it joins them again");
    await this.#getNewMember(running);
  }

  onLostEntries(): void {
    if (this.#runner.running?.member.hasSession === true) this.onRole(this.#role);
  }

  /**
   * Gives this manager a new etcd member if its own can never follow the leader, as after a return to a snapshot. The
   * session shows that the others have a quorum without it. A clone and its original never both have one.
   */
  async #replaceOutdatedMember(running: RunningNode): Promise<void> {
    const { manager, member } = running;
    if (manager?.replicated === undefined || manager.others.length === 0) return;
    const { hasLostEntries, managers } = manager.replicated;
    // The relay refuses a leader that was promoted after this manager's last change.
    const lacksLeader = this.#senderID !== undefined && managers[this.#senderID] === undefined;
    if (!member.hasSession || !(hasLostEntries || lacksLeader)) return;
    this.#components.log.warn(
      "this manager's state is too old to follow the leader, so it is replaced",
    );
    await this.#getNewMember(running);
  }

  /** The present member's data is deleted only after a quorum has admitted the new one. */
  async #getNewMember({ state, remoteManagers, certificates }: RunningNode): Promise<void> {
    const managers = remoteManagers.map(({ addr }) => addr);
    await becomeManager(this.#runner, { ...state, managers }, certificates);
  }

  onRemoved(reason: string): void {
    void this.#leave(reason);
  }

  /** The managers have removed this node, so it leaves the cluster. */
  async #leave(reason: string): Promise<void> {
    const { log } = this.#components;
    const manager = this.#runner.running?.manager;
    if (manager?.others.length === 0 && !manager.isReplaced) {
      // Leaving would delete the cluster. Its own node can be missing only in a damaged store.
      this.#runner.problem = `the cluster's store does not have this manager's node: ${reason}`;
      log.error("this manager is not in its own store", { reason });
      return;
    }
    log.warn("this node is no longer part of the cluster", { reason });
    try {
      await this.#changeRunning(() => this.#runner.leave());
    } catch (error) {
      this.#runner.problem = messageOf(error);
      log.error("could not take the cluster off this node", { error });
    }
  }

  /** The manager is started again, so that it reads the whole store. */
  onStale(): void {
    this.#restart((running) => this.#runner.restart(running.state));
  }

  /**
   * The leader does not list this manager, whose store did not open in time. The others refuse its etcd, so it continues
   * without the data, and joins them again.
   */
  #joinAgain(): void {
    this.#restart(async ({ manager, state }) => {
      if (manager === undefined || manager.isOpen || manager.others.length === 0) return;
      await this.#runner.halt();
      removeFile(etcdDirectory(this.#runner.storeDir));
      await this.#runner.restart(state);
    });
  }

  #restart(work: (running: RunningNode) => Promise<void>): void {
    this.#changeRunning(work).catch((error: unknown) =>
      this.#components.log.error("this manager could not be started again", { error }),
    );
  }

  /** Runs the change, unless another one has stopped or restarted the components before. */
  async #changeRunning(work: (running: RunningNode) => Promise<void>): Promise<void> {
    const { running } = this.#runner;
    await this.#runner.change(async () => {
      if (running !== undefined && this.#runner.running === running) await work(running);
    });
  }
}

/** Whether a leader has sent its list of managers, and this node is not on it. */
function isUnlisted({ remoteManagers, state }: RunningNode): boolean {
  const listed = remoteManagers.map(({ nodeID }) => nodeID).filter((nodeID) => nodeID !== "");
  return listed.length > 0 && !listed.includes(state.nodeID);
}
