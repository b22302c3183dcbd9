/**
 * Decides when the nodes make new keys for encrypted networks. It only counts generations: each node makes its own keys,
 * and no manager knows a private one.
 */

import type { Clock, Timer } from "../../../base/clock.ts";
import { ConflictError } from "../../../base/errors.ts";
import { Reconciler, type Startable } from "../../../base/lifecycle.ts";
import type { Logger } from "../../../base/logger.ts";
import { shortList } from "../../../base/text/short-list.ts";
import { hasBrokenPath } from "../../../shared/cluster/nodes/network-problems.ts";
import { nodeStateOf, servesNothing } from "../../../shared/cluster/nodes/node-state.ts";
import type { Node } from "../../../shared/cluster/objects.ts";
import { hasEncryption, wantedGeneration } from "../../store/queries/encryption.ts";
import { findCluster } from "../../store/queries/finders.ts";
import type { Snapshot, Store } from "../../store/store.ts";
import { ROTATION_MS } from "../gossip-keys.ts";

/** The pause between two checks whether a change is due. */
const CHECK_MS = 60_000;
/** A node that is down may only be cut off. After this time without a change, it delays no new keys. */
const DOWN_MS_MAX = 24 * 3_600_000;

/**
 * Only a daemon with a session can follow a change, and its peers keep at most two generations. So a scheduled change
 * waits for all nodes. WireGuard still replaces its session keys meanwhile.
 */
function isDue(snapshot: Snapshot, nowMs: number): boolean {
  const keys = findCluster(snapshot)?.tunnelKeys;
  if (keys === undefined) return true;
  // A clock that was set back must not delay the next change.
  if (Math.abs(nowMs - keys.changedAt) < ROTATION_MS) return false;
  return !snapshot
    .list("node")
    .some((node) => isAwaited(node, nowMs) || isChanging(node, keys.generation));
}

/** Whether the node has no session, and its kernel may still use its keys. */
function isAwaited(node: Node, nowMs: number): boolean {
  const { kind } = nodeStateOf(node);
  if (kind === "unreachable")
    return hasBrokenPath(node) || nowMs - Date.parse(node.updatedAt) < DOWN_MS_MAX;
  return kind === "reconnecting" || kind === "daemon away";
}

/** Whether the node serves, and does not yet use only this generation. */
function isChanging(node: Node, generation: number): boolean {
  const { encryption } = node.description ?? {};
  if (encryption === undefined || servesNothing(nodeStateOf(node))) return false;
  const { keys, sendsWith, problem } = encryption;
  if (problem !== undefined) return false;
  return sendsWith !== generation || keys.some((key) => key.generation !== generation);
}

function refuseSecondChange(snapshot: Snapshot, generation: number): void {
  const changing = snapshot.list("node").filter((node) => isChanging(node, generation));
  if (changing.length === 0) return;
  const names = (nodes: readonly Node[]) =>
    shortList(nodes.map((node) => node.description?.hostname ?? node.id));
  const away = changing.filter((node) => nodeStateOf(node).kind === "daemon away");
  const fix = away.length === 0 ? "" : `. Start or unlock Weft on ${names(away)}`;
  throw new ConflictError(`the keys are changing already, on ${names(changing)}${fix}`);
}

export interface KeyRotationComponents {
  readonly store: Store;
  readonly clock: Clock;
  readonly log: Logger;
}

export class KeyRotation implements Startable {
  readonly #components: KeyRotationComponents;
  readonly #loop: Reconciler;
  #timer: Timer | undefined;
  #unsubscribe = () => {};

  constructor(components: KeyRotationComponents) {
    this.#components = components;
    this.#loop = new Reconciler({
      clock: components.clock,
      pass: () => this.#pass(),
      onError: (error) => components.log.error("encrypted networks get no new keys", { error }),
      retryMs: CHECK_MS,
    });
  }

  start(): void {
    this.#unsubscribe = this.#components.store.subscribe(({ changes }) => {
      if (changes.some(({ kind }) => kind === "network")) this.#loop.markDirty();
    });
    this.#loop.markDirty();
  }

  async stop(): Promise<void> {
    this.#unsubscribe();
    this.#timer?.cancel();
    await this.#loop.stop();
  }

  /** Resolves when no change is under way. */
  idle(): Promise<void> {
    return this.#loop.idle();
  }

  /** All nodes make new keys now. Rejects with ConflictError while they still change to the last ones. */
  async rotate(): Promise<void> {
    const { store, clock, log } = this.#components;
    const generation = await store.update((tx) => {
      const cluster = findCluster(tx);
      const present = cluster === undefined ? 0 : wantedGeneration(tx, cluster);
      if (cluster === undefined || present === 0) {
        throw new ConflictError("no network is encrypted: there are no keys to change");
      }
      refuseSecondChange(tx, present);
      const tunnelKeys = { generation: present + 1, changedAt: clock.now() };
      tx.put("cluster", { ...cluster, tunnelKeys });
      return tunnelKeys.generation;
    });
    log.info("the nodes make new keys for encrypted networks", { generation });
  }

  async #pass(): Promise<void> {
    const { store, clock, log } = this.#components;
    this.#timer?.cancel();
    if (!store.view().list("network").some(hasEncryption)) return;
    this.#timer = clock.timer("tunnel keys", CHECK_MS, () => this.#loop.markDirty());
    if (!isDue(store.view(), clock.now())) return;
    const generation = (findCluster(store.view())?.tunnelKeys?.generation ?? 0) + 1;
    const tunnelKeys = { generation, changedAt: clock.now() };
    await store.update((tx) => {
      const cluster = findCluster(tx);
      if (cluster !== undefined) tx.put("cluster", { ...cluster, tunnelKeys });
    });
    log.info("the nodes make new keys for encrypted networks", { generation });
  }
}
