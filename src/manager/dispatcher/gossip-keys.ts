/**
 * The encryption keys of the nodes' gossip. The manager creates them, stores them with its secrets, and sends them over the
 * sessions. A rotation every 12 hours has two steps, so that all nodes can decrypt with the new key before any encrypts with it.
 *
 *     settled ── 12 h ──▶ spreading ── a minute ──▶ settled, with the old keys still decrypting
 *     a member is gone ──▶ spread ── all have it ──▶ in use ── all have it ──▶ settled, with only the new key
 */
import { randomBytes } from "node:crypto";
import type { Clock, Timer } from "../../base/clock.ts";
import { ConflictError, SystemError, UnavailableError } from "../../base/errors.ts";
import type { Startable } from "../../base/lifecycle.ts";
import type { Logger } from "../../base/logger.ts";
import { GOSSIP_KEYS_MAX } from "../../shared/mesh/gossip-limits.ts";
import type { SecretBox } from "../store/store.ts";

/** Name of the keys in the store's secret box. */
const GOSSIP_KEYS_SECRET = "gossip-keys";
/** AES-128, as in Docker. */
const KEY_BYTES = 16;
/** As in Docker. The tunnels' keys change at the same interval. */
export const ROTATION_MS = 12 * 3_600_000;
/** A new key only decrypts for this long. Nodes with a session get it within moments, and others when they reconnect. */
const SPREAD_MS = 60_000;
/**
 * While a member is excluded, nodes that have not confirmed a step within this are not waited for. They get the keys when
 * they reconnect.
 */
const CONFIRMED_MS_MAX = 5_000;
/** A failed write or a postponed rotation is tried again after this. */
const RETRY_MS = 10_000;

/** The stored keys. The first one encrypts, all decrypt. The second becomes the first when it has spread. */
export interface KeptKeys {
  /** Base64. */
  readonly keys: readonly string[];
  readonly changedAt: number;
  readonly isSpreading: boolean;
  /** A member is being excluded: the new key only decrypts, or it encrypts while the old one still decrypts. */
  readonly purge?: "spread" | "used";
}

/** When the next step is due. */
function keysDueAt({ changedAt, isSpreading }: KeptKeys): number {
  return changedAt + (isSpreading ? SPREAD_MS : ROTATION_MS);
}

/** The next step of a rotation: a new key that decrypts first, and then encrypts. */
function nextKeys({ keys, isSpreading }: KeptKeys, now: number, newKey: string): KeptKeys {
  const [first = newKey, second, ...older] = keys;
  if (isSpreading && second !== undefined) {
    return { keys: [second, first, ...older], changedAt: now, isSpreading: false };
  }
  const spread = [first, newKey, ...keys.slice(1)].slice(0, GOSSIP_KEYS_MAX);
  return { keys: spread, changedAt: now, isSpreading: true };
}

/**
 * The next step of excluding every host that knows the present keys. Three steps end with one key that only members know.
 */
function purgedKeys(kept: KeptKeys, now: number, newKey: string): KeptKeys {
  const { keys, purge } = kept;
  if (purge === "used") return { keys: keys.slice(0, 1), changedAt: now, isSpreading: false };
  // The excluded hosts also know a key that is spreading for another reason.
  const next = nextKeys({ ...kept, isSpreading: purge === "spread" }, now, newKey);
  return { ...next, purge: next.isSpreading ? "spread" : "used" };
}

export interface GossipKeysComponents {
  readonly secrets: SecretBox;
  readonly clock: Clock;
  readonly log: Logger;
  /** Called with the keys at the start, and after each durable change. Resolves when all reachable nodes have them. */
  readonly onKeys: (keys: readonly Uint8Array[]) => Promise<void>;
  /** Whether a node gossips, but cannot reach the leader. A scheduled rotation waits, because it would exclude that node. */
  readonly isPathBroken: () => boolean;
}

export class GossipKeys implements Startable {
  readonly #components: GossipKeysComponents;
  #timer: Timer | undefined;
  #kept: KeptKeys | undefined;
  #turn: Promise<void> = Promise.resolve();
  #stopped = false;
  #owesPurge = false;
  #confirmed: Promise<void> = Promise.resolve();
  /** Ends the wait for confirmations. */
  #giveUp = () => {};

  constructor(components: GossipKeysComponents) {
    this.#components = components;
  }

  /** Continues with the stored keys. A new cluster gets its first key. */
  async start(): Promise<void> {
    const { secrets, clock } = this.#components;
    const text = secrets.get(GOSSIP_KEYS_SECRET);
    const first: KeptKeys = { keys: [newKey()], changedAt: clock.now(), isSpreading: false };
    const kept = text === undefined ? first : decode(text);
    if (text === undefined) await secrets.set(GOSSIP_KEYS_SECRET, JSON.stringify(kept));
    this.#send(kept);
    if (kept.purge === undefined) return;
    // The store does not show which members left during an exclusion. One more round makes sure.
    this.#owesPurge = true;
    // Nodes reconnect first. Otherwise no node would get the next keys, and members could not decrypt each other's packets.
    this.#purgeAfter(CONFIRMED_MS_MAX);
  }

  /** A member has left the cluster. Its keys become useless as soon as all other nodes have a new one. */
  shutOut(): void {
    this.#owesPurge = true;
    this.#purgeNext();
  }

  /**
   * Creates a new key at once. Rejects with ConflictError while the last one spreads, because some nodes may not have it.
   */
  rotate(): Promise<void> {
    const turn = this.#turn.then(() => this.#rotate());
    this.#turn = turn.catch(() => {});
    return turn;
  }

  async stop(): Promise<void> {
    this.#stopped = true;
    this.#timer?.cancel();
    this.#giveUp();
    await this.#turn;
  }

  async #rotate(): Promise<void> {
    const kept = this.#kept;
    if (kept === undefined || this.#stopped) throw new UnavailableError("there are no keys yet");
    if (kept.isSpreading) {
      throw new ConflictError("a new gossip key spreads already; it is in use within a minute");
    }
    this.#timer?.cancel();
    if (!(await this.#advance(kept))) throw new SystemError("the new key could not be stored");
    // The new key replaced a timer that may have belonged to an exclusion.
    if (this.#owesPurge) this.#purgeNext();
  }

  #send(kept: KeptKeys): void {
    if (this.#stopped) return;
    this.#kept = kept;
    this.#confirmed = this.#components.onKeys(kept.keys.map((key) => Buffer.from(key, "base64")));
    this.#arm(kept, keysDueAt(kept) - this.#components.clock.now());
  }

  #arm(kept: KeptKeys, delayMs: number): void {
    this.#timer?.cancel();
    // The next rotation follows the wall clock, because it is stored. A clock that was set back must not delay it.
    const boundedMs = Math.min(Math.max(0, delayMs), ROTATION_MS);
    this.#timer = this.#components.clock.timer("gossip keys", boundedMs, () => {
      this.#turn = this.#turn.then(() => this.#advanceIfDue(kept));
    });
  }

  /** The keys may have changed since the timer was set. */
  async #advanceIfDue(kept: KeptKeys): Promise<void> {
    if (kept !== this.#kept || this.#stopped) return;
    if (!kept.isSpreading && this.#components.isPathBroken()) this.#arm(kept, RETRY_MS);
    else await this.#advance(kept);
  }

  /** Resolves with true when the next step is stored and sent. A failed step is repeated later. */
  async #advance(kept: KeptKeys): Promise<boolean> {
    const { clock } = this.#components;
    const next = nextKeys(kept, clock.now(), newKey());
    const isStored = await this.#storeAndSend(next);
    if (!isStored && !this.#stopped) {
      this.#arm(kept, Math.max(RETRY_MS, keysDueAt(kept) - clock.now()));
    }
    return isStored;
  }

  #purgeNext(): void {
    this.#turn = this.#turn.then(() => this.#purge());
  }

  #purgeAfter(delayMs: number): void {
    this.#timer?.cancel();
    if (this.#stopped) return;
    this.#timer = this.#components.clock.timer("gossip keys", delayMs, () => this.#purgeNext());
  }

  /** A member that leaves during an exclusion knows the spreading key. One more round excludes all such members. */
  async #purge(): Promise<void> {
    const { clock, log } = this.#components;
    for (let kept = this.#kept; kept !== undefined && !this.#stopped; kept = this.#kept) {
      if (kept.purge === undefined) {
        if (!this.#owesPurge) return;
        this.#owesPurge = false;
        log.info("a node has left the cluster: the gossip's keys are replaced");
      }
      if (!(await this.#storeAndSend(purgedKeys(kept, clock.now(), newKey())))) {
        this.#owesPurge = true;
        this.#purgeAfter(RETRY_MS);
        return;
      }
      if (this.#kept?.purge !== undefined) await this.#untilConfirmed();
    }
  }

  async #untilConfirmed(): Promise<void> {
    const over = Promise.withResolvers<void>();
    this.#giveUp = over.resolve;
    if (this.#stopped) return;
    const timer = this.#components.clock.timer("gossip keys", CONFIRMED_MS_MAX, over.resolve);
    await Promise.race([this.#confirmed, over.promise]);
    timer.cancel();
  }

  /** Resolves with true when the keys are stored and sent. */
  async #storeAndSend(next: KeptKeys): Promise<boolean> {
    const { secrets, log } = this.#components;
    try {
      await secrets.set(GOSSIP_KEYS_SECRET, JSON.stringify(next));
    } catch (error) {
      log.error("the gossip's keys are not changed", { error });
      return false;
    }
    log.info(textOf(next));
    this.#send(next);
    return true;
  }
}

function textOf({ isSpreading, keys }: KeptKeys): string {
  if (isSpreading) return "a new gossip key spreads";
  return keys.length === 1 ? "the new gossip key is the only one" : "the new gossip key is in use";
}

function newKey(): string {
  return randomBytes(KEY_BYTES).toString("base64");
}

function decode(text: string): KeptKeys {
  const { keys, changedAt, isSpreading, purge } = JSON.parse(text) as Partial<KeptKeys>;
  if (!Array.isArray(keys) || typeof changedAt !== "number") {
    throw new SystemError("the store's gossip keys cannot be read: restore a backup");
  }
  return {
    keys,
    changedAt,
    isSpreading: isSpreading === true,
    ...(purge === "spread" || purge === "used" ? { purge } : {}),
  };
}
