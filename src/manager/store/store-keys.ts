/**
 * The keys that encrypt a manager's store and its node's private key: `store/keys.json`. With autolock, the file itself is
 * encrypted with the cluster's unlock key, which is on no disk. A store without the file is not encrypted.
 */
import { dirname, join } from "node:path";
import * as v from "valibot";
import { isSealed, SealedTextError, SealingKey, sealedWith } from "../../base/data/sealing-key.ts";
import { type FileFormat, formatFields, readFormatted } from "../../base/disk/file-format.ts";
import {
  makePrivateDirectory,
  readIfPresent,
  removeFile,
  writeFileAtomic,
} from "../../base/disk/files.ts";
import {
  ConflictError,
  InvalidParameterError,
  SystemError,
  UnauthorizedError,
  UnavailableError,
} from "../../base/errors.ts";
import type { ValueCodec } from "./value-codec.ts";

const FORMAT: FileFormat = { current: 1, since: "0.2.0", migrations: [] };
const UNLOCK_KEY_PREFIX = "SWMKEY-1-";

/** The keys and settings that all managers of a cluster share. */
export interface SharedKeys {
  /** Higher after each change. */
  readonly version: number;
  /** The secrets in base64, the newest one last. */
  readonly keys: readonly string[];
  /** The ID of the key that new values are encrypted with. Empty when they are not. */
  readonly current: string;
  /** Whether all stored values match `current`. */
  readonly isSettled: boolean;
  /** As "SWMKEY-1-…". Empty without autolock. */
  readonly unlockKey: string;
}

interface StoredKeys extends SharedKeys {
  /** Encrypts this node's private key. */
  readonly nodeKey: string;
  /** The private key has its own file. After a crash during a rotation, it is still encrypted with one of these. */
  readonly earlierNodeKeys?: readonly string[];
}

const NO_KEYS: SharedKeys = { version: 0, keys: [], current: "", isSettled: true, unlockKey: "" };

/** The manager was started again and needs the unlock key. */
export class SwarmLockedError extends UnavailableError {
  constructor() {
    super(
      'Swarm is encrypted and needs to be unlocked before it can be used. Please use "docker swarm unlock" to unlock it.',
    );
  }
}

/** A value is encrypted with a key that the other managers have, and this one does not have yet. */
export class MissingKeyError extends ConflictError {}

export function newUnlockKey(): string {
  return `${UNLOCK_KEY_PREFIX}${SealingKey.generate().secret.toString("base64").replaceAll("=", "")}`;
}

function unlockingKey(text: string): SealingKey {
  if (!text.startsWith(UNLOCK_KEY_PREFIX)) throw new InvalidParameterError("invalid key string");
  try {
    return new SealingKey(Buffer.from(text.slice(UNLOCK_KEY_PREFIX.length), "base64"));
  } catch (cause) {
    throw new UnauthorizedError("swarm could not be unlocked: invalid key provided", { cause });
  }
}

export class StoreKeys implements ValueCodec {
  readonly #path: string;
  readonly #listeners = new Set<() => void>();
  /** All known keys by ID. Former keys stay, because etcd may still deliver earlier values. */
  readonly #known = new Map<string, SealingKey>();
  #stored: StoredKeys;

  /** `directory` is the store's directory. */
  constructor(directory: string, shared: SharedKeys = NO_KEYS) {
    this.#path = pathIn(directory);
    this.#stored = { ...shared, nodeKey: newNodeKey() };
    this.#learn(shared);
  }

  /** Throws SwarmLockedError without the unlock key, and UnauthorizedError with a wrong one. */
  static load(directory: string, unlockKey?: string): StoreKeys {
    const keys = new StoreKeys(directory);
    const text = readIfPresent(pathIn(directory));
    if (text === undefined) return keys;
    keys.#stored = storedIn(pathIn(directory), text, unlockKey);
    keys.#learn(keys.#stored);
    return keys;
  }

  get shared(): SharedKeys {
    const { nodeKey: _, earlierNodeKeys: _earlier, ...shared } = this.#stored;
    return shared;
  }

  /** Whether a restart of this manager needs the unlock key. */
  get isLocking(): boolean {
    return this.#stored.unlockKey !== "";
  }

  /**
   * The key that encrypts this node's private key. Undefined without autolock, because the private key is then stored
   * in plain text.
   */
  get nodeKey(): SealingKey | undefined {
    return this.isLocking ? keyOf(this.#stored.nodeKey) : undefined;
  }

  get earlierNodeKeys(): readonly SealingKey[] {
    return (this.#stored.earlierNodeKeys ?? []).map(keyOf);
  }

  /**
   * Stores the keys if they are newer than the present ones. If two sets have the same version, all managers choose the
   * same one.
   */
  accept(shared: SharedKeys): void {
    const present = this.shared;
    const isNewer =
      shared.version > present.version ||
      (shared.version === present.version && JSON.stringify(shared) > JSON.stringify(present));
    if (!isNewer) return;
    const own = shared.unlockKey === present.unlockKey ? this.#stored : this.#nextNodeKeys();
    const next = { ...own, ...shared };
    if (shared.unlockKey === "" && shared.keys.length === 0) removeFile(this.#path);
    else writeKeyFile(this.#path, next);
    this.#stored = next;
    this.#learn(shared);
    for (const listener of this.#listeners) listener();
  }

  /** Changes some of the shared fields, and increases the version. */
  change(change: Partial<SharedKeys>): void {
    const present = this.shared;
    this.accept({ ...present, ...change, version: present.version + 1 });
  }

  /** Calls `listener` after each change. Returns the unsubscribe function. */
  onChanged(listener: () => void): () => void {
    this.#listeners.add(listener);
    return () => void this.#listeners.delete(listener);
  }

  /**
   * Writes the file into a copy of the store, and returns the copy's codec. Only a copy of a locked store is encrypted.
   * The codec keeps the newest key, also if the keys change while the copy is written.
   */
  copyTo(directory: string): ValueCodec | undefined {
    if (!this.isLocking) return undefined;
    writeKeyFile(pathIn(directory), this.#stored);
    const current = keyID(this.#stored.keys.at(-1) ?? "");
    return new StoreKeys(directory, { ...this.shared, current });
  }

  seal(text: string, name: string): string {
    return this.#known.get(this.#stored.current)?.seal(text, name) ?? text;
  }

  open(text: string, name: string): string {
    if (!isSealed(text)) return text;
    const key = this.#known.get(sealedWith(text));
    if (key !== undefined) return key.open(text, name);
    throw new MissingKeyError(`${name} is encrypted with a key that this manager does not have`);
  }

  isCurrent(text: string): boolean {
    return sealedWith(text) === this.#stored.current;
  }

  /** Each unlock key has its own node key, so that an earlier backup opens no later private key. */
  #nextNodeKeys(): Omit<StoredKeys, keyof SharedKeys> {
    const { nodeKey, earlierNodeKeys = [] } = this.#stored;
    return {
      nodeKey: newNodeKey(),
      earlierNodeKeys: this.isLocking ? [...earlierNodeKeys, nodeKey] : [],
    };
  }

  #learn({ keys }: SharedKeys): void {
    for (const secret of keys) {
      const key = keyOf(secret);
      if (!this.#known.has(key.id)) this.#known.set(key.id, key);
    }
  }
}

/** The ID of one of `SharedKeys.keys`. */
export function keyID(secret: string): string {
  return keyOf(secret).id;
}

function keyOf(secret: string): SealingKey {
  return new SealingKey(Buffer.from(secret, "base64"));
}

function pathIn(directory: string): string {
  return join(directory, "keys.json");
}

function newNodeKey(): string {
  return SealingKey.generate().secret.toString("base64");
}

/** Whether the store in this directory needs the unlock key. */
export function isLocked(directory: string): boolean {
  return lockedKeysIn(directory) !== undefined;
}

export function isLockedWith(directory: string, unlockKey: string): boolean {
  const locked = lockedKeysIn(directory);
  return typeof locked === "string" && sealedWith(locked) === unlockingKey(unlockKey).id;
}

function lockedKeysIn(directory: string): unknown {
  const text = readIfPresent(pathIn(directory));
  return text === undefined ? undefined : readFormatted(pathIn(directory), text, FORMAT)["locked"];
}

function writeKeyFile(path: string, stored: StoredKeys): void {
  const { unlockKey } = stored;
  const text = JSON.stringify(stored);
  const content =
    unlockKey === "" ? { ...stored } : { locked: unlockingKey(unlockKey).seal(text, "keys") };
  makePrivateDirectory(dirname(path));
  writeFileAtomic(path, `${JSON.stringify({ ...formatFields(FORMAT), ...content })}\n`);
}

function storedIn(path: string, text: string, unlockKey: string | undefined): StoredKeys {
  const { locked, ...content } = readFormatted(path, text, FORMAT);
  if (typeof locked !== "string") return checked(path, content);
  if (unlockKey === undefined) throw new SwarmLockedError();
  try {
    return checked(path, JSON.parse(unlockingKey(unlockKey).open(locked, "keys")));
  } catch (cause) {
    if (!(cause instanceof SealedTextError)) throw cause;
    throw new UnauthorizedError("swarm could not be unlocked: invalid key provided", { cause });
  }
}

const sharedKeys = v.object({
  version: v.number(),
  keys: v.array(v.string()),
  current: v.string(),
  isSettled: v.boolean(),
  unlockKey: v.string(),
} satisfies Record<keyof SharedKeys, v.GenericSchema>);
const storedKeys = v.object({
  ...sharedKeys.entries,
  nodeKey: v.string(),
  earlierNodeKeys: v.exactOptional(v.array(v.string())),
});

/** Reads the keys from a file or a message. Undefined if a field is missing or invalid. */
export function sharedKeysIn(value: unknown): SharedKeys | undefined {
  const { success, output } = v.safeParse(sharedKeys, value);
  return success ? output : undefined;
}

function checked(path: string, value: unknown): StoredKeys {
  const { success, output } = v.safeParse(storedKeys, value);
  if (success) return output;
  throw new SystemError(`${path} is damaged: restore the directory ${dirname(path)} from a backup`);
}
