/**
 * The store's driver for clusters with several managers, which keeps the objects in etcd. A group of the store's
 * transactions becomes one etcd transaction. It succeeds only if `w/head` has not changed since this manager read it,
 * and this manager still leads.
 *
 *     commit ──▶ transaction guarded by w/head and w/leader ──▶ etcd
 *     etcd ──▶ watch ──▶ recent events ──▶ every manager's store
 */
import { randomBytes } from "node:crypto";
import { type Clock, delay, systemClock } from "../../base/clock.ts";
import { InvalidParameterError } from "../../base/errors.ts";
import { NotLeaderError } from "../../shared/cluster/not-leader.ts";
import { batchesOf, jsonBytesOf, writtenObjects } from "../store/batches.ts";
import {
  RevisionConflict,
  type StoredObject,
  type StoredState,
  type WrittenEvent,
} from "../store/driver.ts";
import type { Change, Revision, StoreEvent } from "../store/store.ts";
import type { StoreSuccessor } from "../store/store-copy.ts";
import { PLAIN_VALUES, type ValueCodec } from "../store/value-codec.ts";
import { checksumOf, type StoreDigest } from "./digest.ts";
import type { EtcdClient } from "./etcd-client.ts";
import { EtcdFeed } from "./etcd-feed.ts";
import {
  HEAD_KEY,
  type Head,
  headOf,
  isUnchanged,
  LEADER_KEY,
  OBJECT_KEYS,
  type Operation,
  objectOf,
  operationsOf,
  put,
  putObject,
  putSecret,
  removeObject,
  SECRET_KEYS,
  secretOf,
  textOf,
} from "./keys.ts";
import { MajorityWait } from "./majority-wait.ts";
import { pagesOf } from "./pages.ts";
import type { Quota } from "./quota.ts";
import { reseal } from "./reseal.ts";
import { type Sending, sendTransaction } from "./send-transaction.ts";

/** The objects of one transaction. With encryption and the rest of its commit, that stays below etcd's limit. */
const TRANSACTION_BYTES_MAX = 32 * 1024 * 1024;
const WATCH_POLL_MS = 5;
/** The time limit for one batch of a store that moves here. Then the move fails. */
const COPY_MS_MAX = 30_000;

export interface EtcdDriverInit {
  readonly client: EtcdClient;
  /** This manager's node ID. It is the value of `w/leader` while this manager leads. */
  readonly nodeID: string;
  readonly clock?: Clock;
  /** Whether only the leader may write, as in every cluster with several managers. */
  readonly isFenced: boolean;
  /** Whether most managers are reachable. Without it, a write waits only for seconds. */
  readonly hasMajority?: () => boolean;
  /** Called when the store cannot follow etcd and must be opened again. */
  readonly onStale?: (reason: string) => void;
  /** Encrypts the values. Without it they are stored in plain text. */
  readonly codec?: ValueCodec;
  readonly quota?: Quota;
  /** Called with the transactions that this manager has written. */
  readonly onCommit?: (transactions: readonly StoreEvent[]) => void;
}

export class EtcdDriver implements StoreSuccessor {
  readonly #init: EtcdDriverInit;
  readonly #client: EtcdClient;
  readonly #clock: Clock;
  readonly #codec: ValueCodec;
  readonly #feed: EtcdFeed;
  /** The etcd revision at which this manager became the leader. Undefined if it should not lead. */
  #leaderSince: bigint | undefined;

  constructor(init: EtcdDriverInit) {
    this.#init = init;
    this.#client = init.client;
    this.#clock = init.clock ?? systemClock;
    this.#codec = init.codec ?? PLAIN_VALUES;
    this.#feed = new EtcdFeed({
      client: this.#client,
      clock: this.#clock,
      codec: this.#codec,
      onStale: (reason) => init.onStale?.(reason),
    });
  }

  /** The newest revision that the watch has delivered. */
  get newest(): Revision {
    return this.#feed.newest;
  }

  /** The leader's node ID. Undefined until the cluster has had a leader. */
  get leader(): string | undefined {
    return this.#feed.leader?.nodeID;
  }

  /** Calls back when a manager has become the leader, until this driver is closed. */
  watchLeader(listener: () => void): void {
    this.#feed.watchLeader(listener);
  }

  async load(): Promise<StoredState> {
    const { stored, modRevision, revision } = await this.#readHead();
    this.#feed.noteHead(stored, modRevision);
    const objects = await this.#readObjects(revision);
    const secrets = await this.#client.range({ ...SECRET_KEYS, revision });
    this.#feed.noteSecrets(secrets.kvs.map((each) => secretOf(each, this.#codec)));
    const [leader] = (await this.#client.range({ key: LEADER_KEY, revision })).kvs;
    if (leader !== undefined) this.#feed.noteLeader(textOf(leader.value), leader.modRevision);
    this.#feed.start(stored.revision, revision);
    return { revision: stored.revision, objects };
  }

  /** The digest of etcd's present objects, which are not kept in memory. */
  async readDigest(): Promise<StoreDigest> {
    const { stored, revision } = await this.#readHead();
    let sum = 0;
    for await (const page of pagesOf(this.#client, { ...OBJECT_KEYS, revision })) {
      for (const kv of page) sum += checksumOf(objectOf(kv, this.#codec));
    }
    return { revision: stored.revision, sum };
  }

  /** The head, the etcd revision that wrote it, and etcd's present revision. */
  async #readHead() {
    const { header, kvs } = await this.#client.range({ key: HEAD_KEY });
    const [kv] = kvs;
    const stored = kv === undefined ? { revision: 0, token: "" } : headOf(kv);
    return { stored, modRevision: kv?.modRevision ?? 0n, revision: header?.revision ?? 0n };
  }

  async #readObjects(revision: bigint): Promise<StoredObject[]> {
    const objects: StoredObject[] = [];
    for await (const page of pagesOf(this.#client, { ...OBJECT_KEYS, revision })) {
      for (const kv of page) objects.push(objectOf(kv, this.#codec));
    }
    return objects;
  }

  // ---- writing ---------------------------------------------------------------------------------

  check(changes: readonly Change[]): void {
    this.#init.quota?.admit(changes);
    const bytes = jsonBytesOf(writtenObjects(changes));
    if (bytes <= TRANSACTION_BYTES_MAX) return;
    const [size, limit] = [bytes, TRANSACTION_BYTES_MAX].map((each) => Math.ceil(each / 1024 ** 2));
    throw new InvalidParameterError(
      `this change has ${size} MB, and several managers can store ${limit} MB at once: make the definitions smaller`,
    );
  }

  async commit(transactions: readonly StoreEvent[], base: Revision): Promise<void> {
    const known = this.#feed.headAt(base);
    const last = transactions.at(-1);
    if (known === undefined) throw new RevisionConflict();
    if (last === undefined) return;
    const token = randomBytes(9).toString("base64");
    const head: Head = { revision: last.revision, token };
    const operations = [
      put(HEAD_KEY, JSON.stringify(head)),
      ...operationsOf(transactions, this.#codec),
    ];
    const fence = this.#fenceNow();
    this.#feed.expect(token, transactions);
    // If this rejects, the transaction may still succeed. The watch then delivers its events, as for another manager's.
    const answered = await this.#send({
      request: {
        compare: [isUnchanged(HEAD_KEY, known.modRevision), ...comparisonsOf(fence)],
        success: operations,
      },
      isDecided: () => this.#feed.newest > base || this.#hasLeaderAfter(fence),
    });
    const watched = this.#feed.headAt(head.revision);
    const modRevision = answered ?? (watched?.token === token ? watched.modRevision : undefined);
    if (modRevision === undefined) {
      this.#feed.stopExpecting(token);
      throw this.#hasLeaderAfter(fence) ? new NotLeaderError() : new RevisionConflict();
    }
    this.#feed.noteHead(head, modRevision);
    this.#feed.consume(last.revision);
    this.#init.onCommit?.(transactions);
  }

  #send(sending: Pick<Sending, "request" | "isDecided">): Promise<bigint | undefined> {
    const [client, clock] = [this.#client, this.#clock];
    return sendTransaction({ ...sending, client, clock, wait: this.#majorityWait() });
  }

  /** A closed watch shows no result, so a write does not wait long for it. */
  #majorityWait(): MajorityWait {
    const { hasMajority } = this.#init;
    return new MajorityWait(this.#clock, () => !this.#feed.isClosed && hasMajority?.() === true);
  }

  /** Whether the watch has delivered a leader that was written after this etcd revision. */
  #hasLeaderAfter(modRevision: bigint | undefined): boolean {
    return modRevision !== undefined && (this.#feed.leader?.modRevision ?? 0n) > modRevision;
  }

  /** The same revision as long as no other manager has become the leader. */
  get #fence(): bigint | undefined {
    return this.#hasLeaderAfter(this.#leaderSince) ? undefined : this.#leaderSince;
  }

  #fenceNow(): bigint | undefined {
    if (this.#init.isFenced && this.#fence === undefined) throw new NotLeaderError();
    return this.#fence;
  }

  // ---- leading ---------------------------------------------------------------------------------

  /** Makes this manager the leader. Resolves when the watch has delivered everything that earlier leaders wrote. */
  async lead(): Promise<void> {
    const { nodeID } = this.#init;
    const before = this.#feed.leader?.modRevision ?? 0n;
    const isDecided = () => this.#hasLeaderAfter(before);
    const request = { compare: comparisonsOf(before), success: [put(LEADER_KEY, nodeID)] };
    await this.#send({ request, isDecided });
    for (const wait = this.#majorityWait(); !isDecided(); wait.check()) {
      await delay(this.#clock, "etcd events", WATCH_POLL_MS);
    }
    const { leader } = this.#feed;
    if (leader?.nodeID !== nodeID) throw new NotLeaderError("another manager leads the cluster");
    this.#leaderSince = leader.modRevision;
  }

  /** Refuses all further writes of this manager. */
  stopLeading(): void {
    this.#leaderSince = undefined;
  }

  /** Reads the store's newest revision from the quorum. Rejects while most managers are unreachable. */
  async currentRevision(deadlineMs: number): Promise<Revision> {
    const [kv] = (await this.#client.range({ key: HEAD_KEY }, deadlineMs)).kvs;
    return kv === undefined ? 0 : headOf(kv).revision;
  }

  // ---- copying a store that moves here -----------------------------------------------------------

  /** Writes and removes objects before this store is in use. */
  async copy(objects: readonly StoredObject[], removed: readonly StoredObject[]): Promise<void> {
    const write = (success: Operation[]) => this.#client.txn({ success }, COPY_MS_MAX);
    for (const batch of batchesOf(objects)) {
      await write(batch.map((object) => putObject(object, this.#codec)));
    }
    for (const batch of batchesOf(removed, ({ object }) => object.id)) {
      await write(batch.map(removeObject));
    }
  }

  /** Puts this store into use at this revision, with this manager as the leader. */
  async begin(revision: Revision, secrets: ReadonlyMap<string, string>): Promise<void> {
    const { nodeID } = this.#init;
    const head: Head = { revision, token: "moved" };
    const operations = [
      put(HEAD_KEY, JSON.stringify(head)),
      put(LEADER_KEY, nodeID),
      ...[...secrets].map(([name, value]) => putSecret(name, value, this.#codec)),
    ];
    const { header } = await this.#client.txn({ success: operations });
    const modRevision = header?.revision ?? 0n;
    this.#feed.noteSecrets(secrets);
    this.#feed.noteHead(head, modRevision);
    this.#feed.noteLeader(nodeID, modRevision);
    this.#leaderSince = modRevision;
    this.#feed.start(revision, modRevision);
  }

  // ---- following -------------------------------------------------------------------------------

  async history(revision: Revision): Promise<readonly WrittenEvent[]> {
    this.#feed.consume(revision);
    return [...this.#feed.events];
  }

  watch(listener: () => void): () => void {
    return this.#feed.watch(listener);
  }

  // ---- secrets ---------------------------------------------------------------------------------

  async readSecrets(): Promise<ReadonlyMap<string, string>> {
    return this.#feed.secrets;
  }

  secretNow(name: string): string | undefined {
    return this.#feed.secrets.get(name);
  }

  async writeSecret(name: string, value: string): Promise<void> {
    const fence = this.#fenceNow();
    const isWritten = () => this.#feed.secrets.get(name) === value;
    const answered = await this.#send({
      request: { compare: comparisonsOf(fence), success: [putSecret(name, value, this.#codec)] },
      isDecided: () => isWritten() || this.#hasLeaderAfter(fence),
    });
    if (answered === undefined && !isWritten()) throw new NotLeaderError();
    this.#feed.noteSecrets([[name, value]]);
  }

  /** Encrypts all values with the current key. */
  async reseal(): Promise<void> {
    await reseal(this.#client, this.#codec, () => comparisonsOf(this.#fenceNow()));
  }

  async dropFreePages(signal: AbortSignal): Promise<void> {
    await this.#client.defragment(signal);
  }

  async close(): Promise<void> {
    this.#feed.close();
  }
}

/** Lets a transaction succeed only while `w/leader` is that of this etcd revision. */
function comparisonsOf(fence: bigint | undefined) {
  return fence === undefined ? [] : [isUnchanged(LEADER_KEY, fence)];
}
