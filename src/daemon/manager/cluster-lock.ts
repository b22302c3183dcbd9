/**
 * Autolock, which runs on the leading manager. It changes the keys of all managers and the encryption of the store
 * until both match the cluster's settings. Each step is stored before the next one, so that the next leader can
 * continue after a crash.
 */
import { type Clock, type Timer, within } from "../../base/clock.ts";
import { SealingKey } from "../../base/data/sealing-key.ts";
import { messageOf, UnavailableError } from "../../base/errors.ts";
import type { Startable } from "../../base/lifecycle.ts";
import type { Logger } from "../../base/logger.ts";
import { Serial } from "../../base/serial.ts";
import type { DriverStore } from "../../manager/store/driver-store.ts";
import { findCluster } from "../../manager/store/queries/finders.ts";
import {
  keyID,
  newUnlockKey,
  type SharedKeys,
  type StoreKeys,
} from "../../manager/store/store-keys.ts";

/** The interval at which the keys are sent again to managers that do not have them. */
const PERIOD_MS = 1_000;
const EXCHANGE_MS_MAX = 2_000;

export interface LockSettings {
  readonly isLocking: boolean;
  /**
   * Whether the store is in etcd or moves there. It is then always encrypted, because etcd's files contain removed
   * values for a long time.
   */
  readonly isReplicated: boolean;
}

export type KeyStep =
  | { readonly kind: "change"; readonly keys: Partial<SharedKeys> }
  /** All values are written again with the current key. Then `keys` are valid. */
  | { readonly kind: "reseal"; readonly keys: Partial<SharedKeys> };

/** The next step towards the settings. Undefined when the keys match them. */
export function nextStep(keys: SharedKeys, settings: LockSettings): KeyStep | undefined {
  const change = (next: Partial<SharedKeys>): KeyStep => ({ kind: "change", keys: next });
  if (settings.isLocking !== (keys.unlockKey !== "")) {
    if (!settings.isLocking) return change({ unlockKey: "" });
    return change(newLock(keys));
  }
  const isEncrypted = settings.isLocking || settings.isReplicated;
  const newest = keys.keys.at(-1);
  if (isEncrypted && newest === undefined) return change({ keys: [newSecret()] });
  const target = isEncrypted && newest !== undefined ? keyID(newest) : "";
  if (keys.current !== target) return change({ current: target, isSettled: false });
  if (keys.isSettled) return undefined;
  const kept = keys.keys.filter((secret) => keyID(secret) === target);
  return { kind: "reseal", keys: { keys: kept, isSettled: true } };
}

/** Creates the first key for a store that moves to etcd. All values are written there with this key. */
export function addFirstKey(keys: StoreKeys): void {
  if (keys.shared.current !== "") return;
  const secret = newSecret();
  // Values may still have an earlier key, if the store has just returned from etcd.
  const earlier = keys.shared.keys;
  const isSettled = earlier.length === 0;
  keys.change({ keys: [...earlier, secret], current: keyID(secret), isSettled });
}

/** A new unlock key comes with a new data key, because earlier files and backups contain the present one. */
function newLock({ keys }: SharedKeys): Partial<SharedKeys> {
  return { unlockKey: newUnlockKey(), keys: [...keys, newSecret()] };
}

function newSecret(): string {
  return SealingKey.generate().secret.toString("base64");
}

export interface ClusterLockInit {
  readonly keys: StoreKeys;
  readonly store: DriverStore;
  readonly isReplicated: () => boolean;
  /** The node IDs of the other managers. */
  readonly others: () => readonly string[];
  /** Sends the keys to another manager, and resolves with the newest ones that it has. */
  readonly exchange: (nodeID: string, keys: SharedKeys) => Promise<SharedKeys>;
  readonly clock: Clock;
  readonly log: Logger;
}

export class ClusterLock implements Startable {
  readonly #init: ClusterLockInit;
  readonly #work = new Serial();
  /** The version of the keys that each manager has. */
  readonly #versions = new Map<string, number>();
  #timer: Timer | undefined;
  #stopped = false;

  constructor(init: ClusterLockInit) {
    this.#init = init;
  }

  start(): void {
    this.#tick();
  }

  async stop(): Promise<void> {
    this.#stopped = true;
    this.#timer?.cancel();
    await this.#work.idle();
  }

  /** Resolves when the store and most managers match the settings. `rotates` replaces all keys. */
  apply(rotates = false): Promise<void> {
    return this.#work.run(async () => {
      const { keys } = this.#init;
      if (rotates && keys.isLocking && this.#settings().isLocking) {
        // A new leader may lack the latest keys, which would then replace the new ones.
        await this.#share();
        keys.change(newLock(keys.shared));
      }
      for (;;) {
        await this.#share();
        const step = nextStep(keys.shared, this.#settings());
        if (step === undefined) return;
        const { version } = keys.shared;
        if (step.kind === "reseal") await this.#init.store.reseal();
        // A move to etcd may have added a key meanwhile, which the step would remove.
        if (keys.shared.version === version) keys.change(step.keys);
      }
    });
  }

  #settings(): LockSettings {
    const cluster = findCluster(this.#init.store.view());
    return {
      isLocking: cluster?.spec.encryptionConfig.autoLockManagers === true,
      isReplicated: this.#init.isReplicated(),
    };
  }

  /**
   * Sends the keys to the other managers. Throws unless most managers have them, because a value is lost with its only
   * key.
   */
  async #share(): Promise<void> {
    const { keys, others, exchange, clock } = this.#init;
    const managers = others();
    const failures: unknown[] = [];
    await Promise.all(
      managers.map(async (nodeID) => {
        if (this.#versions.get(nodeID) === keys.shared.version) return;
        const exchanging = exchange(nodeID, keys.shared).then(
          (answer) => {
            keys.accept(answer);
            this.#versions.set(nodeID, answer.version);
          },
          (error: unknown) => void failures.push(error),
        );
        await within(clock, EXCHANGE_MS_MAX, exchanging);
      }),
    );
    const { version } = keys.shared;
    const informed = managers.filter((nodeID) => this.#versions.get(nodeID) === version).length + 1;
    if (informed > (managers.length + 1) / 2) return;
    throw new UnavailableError(
      `most managers do not have the cluster's present keys: ${failures.map(messageOf).join(", ")}`,
    );
  }

  #tick(): void {
    if (this.#stopped) return;
    const { keys, others, log, clock } = this.#init;
    const { version } = keys.shared;
    const isShared = others().every((nodeID) => this.#versions.get(nodeID) === version);
    const isDone = isShared && nextStep(keys.shared, this.#settings()) === undefined;
    const applying = isDone ? Promise.resolve() : this.apply();
    void applying
      .catch((error: unknown) => log.debug("keys are not shared", { error }))
      .finally(() => {
        if (this.#stopped) return;
        this.#timer = clock.timer("lock", PERIOD_MS, () => this.#tick());
      });
  }
}
