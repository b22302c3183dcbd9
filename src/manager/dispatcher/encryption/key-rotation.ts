/**
 * Decides when the nodes make new keys for encrypted networks. It only counts generations: each node makes its own keys,
 * and no manager knows a private one.
 */

import type { Clock, Timer } from "../../../base/clock.ts";
import { ConflictError } from "../../../base/errors.ts";
import { Reconciler, type Startable } from "../../../base/lifecycle.ts";
import type { Logger } from "../../../base/logger.ts";
import { shortList } from "../../../base/text/short-list.ts";
import type { Cluster, Node } from "../../../shared/cluster/objects.ts";
import { hasEncryption, wantedGeneration } from "../../store/queries/encryption.ts";
import { findCluster } from "../../store/queries/finders.ts";
import type { Snapshot, Store } from "../../store/store.ts";
import { ROTATION_MS } from "../gossip-keys.ts";

/** A node that does not complete a change holds back the next one for this long at most. */
const UNSETTLED_MS_MAX = 24 * 3_600_000;

type TunnelKeys = NonNullable<Cluster["tunnelKeys"]>;

/** The next generation if it is due, or else the time until the next look. Empty without an encrypted network. */
export function nextKeys(
  snapshot: Snapshot,
  nowMs: number,
): { readonly keys?: TunnelKeys; readonly againMs?: number } {
  const cluster = findCluster(snapshot);
  if (cluster === undefined || !snapshot.list("network").some(hasEncryption)) return {};
  const { tunnelKeys } = cluster;
  if (tunnelKeys === undefined) return { keys: { generation: 1, changedAt: nowMs } };
  // A clock that was set back must not delay the next change.
  const ageMs = Math.abs(nowMs - tunnelKeys.changedAt);
  const isDue =
    ageMs >= UNSETTLED_MS_MAX ||
    (ageMs >= ROTATION_MS && changingNodes(snapshot, tunnelKeys.generation).length === 0);
  if (isDue) return { keys: { generation: tunnelKeys.generation + 1, changedAt: nowMs } };
  return { againMs: ageMs < ROTATION_MS ? ROTATION_MS - ageMs : RETRY_MS };
}

/** Nodes that are reachable and do not yet use only this generation. */
export function changingNodes(snapshot: Snapshot, generation: number): readonly Node[] {
  return snapshot.list("node").filter(({ status, description }) => {
    const { encryption } = description ?? {};
    if (status.state !== "ready" || encryption === undefined) return false;
    if (encryption.problem !== undefined) return false;
    const { keys, sendsWith } = encryption;
    return sendsWith !== generation || keys.some((key) => key.generation !== generation);
  });
}

/** A change that waits for a node is checked again after this. */
const RETRY_MS = 60_000;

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
      retryMs: RETRY_MS,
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
      const changing = changingNodes(tx, present).map(
        (node) => node.description?.hostname ?? node.id,
      );
      if (changing.length > 0) {
        throw new ConflictError(`the keys are changing already, on ${shortList(changing)}`);
      }
      const tunnelKeys = { generation: present + 1, changedAt: clock.now() };
      tx.put("cluster", { ...cluster, tunnelKeys });
      return tunnelKeys.generation;
    });
    log.info("the nodes make new keys for encrypted networks", { generation });
  }

  async #pass(): Promise<void> {
    const { store, clock, log } = this.#components;
    this.#timer?.cancel();
    const { keys, againMs } = nextKeys(store.view(), clock.now());
    if (keys !== undefined) {
      await store.update((tx) => {
        const cluster = findCluster(tx);
        if (cluster !== undefined) tx.put("cluster", { ...cluster, tunnelKeys: keys });
      });
      log.info("the nodes make new keys for encrypted networks", { generation: keys.generation });
      this.#loop.markDirty();
    } else if (againMs !== undefined) {
      this.#timer = clock.timer("tunnel keys", againMs, () => this.#loop.markDirty());
    }
  }
}
