/**
 * Follows the store in etcd over a watch: its head, its leader, its secrets, and the events that this manager's store has
 * not consumed yet.
 */
import type { Clock } from "../../base/clock.ts";
import type { WrittenEvent } from "../store/driver.ts";
import type { Revision, StoreEvent } from "../store/store.ts";
import { MissingKeyError } from "../store/store-keys.ts";
import type { ValueCodec } from "../store/value-codec.ts";
import { type EtcdClient, isTooLarge, type WatchStream } from "./etcd-client.ts";
import type { WatchResponse } from "./gen/etcd_pb.ts";
import { ALL_KEYS, type Head, type Written, writtenIn } from "./keys.ts";

/** Revisions on which the store may base a commit. */
const HEADS_MAX = 1_000;
const WATCH_AGAIN_MS = 50;

export interface EtcdFeedInit {
  readonly client: EtcdClient;
  readonly clock: Clock;
  readonly codec: ValueCodec;
  /** Called once, when the watch cannot continue. */
  readonly onStale: (reason: string) => void;
}

/** The state of `w/head` at one revision. */
export interface KnownHead {
  readonly modRevision: bigint;
  readonly token: string;
}

export interface KnownLeader {
  readonly nodeID: string;
  /** The etcd revision at which it became the leader. */
  readonly modRevision: bigint;
}

export class EtcdFeed {
  readonly #init: EtcdFeedInit;
  readonly #listeners = new Set<() => void>();
  readonly #leaderListeners = new Set<() => void>();
  readonly #secrets = new Map<string, string>();
  /** The heads of the last revisions. */
  readonly #heads = new Map<Revision, KnownHead>();
  /** Transactions that were sent to etcd and have not returned over the watch yet, by token. */
  readonly #sent = new Map<string, readonly StoreEvent[]>();
  #newest: Revision = 0;
  /** The store has all events up to this revision. */
  #consumed: Revision = 0;
  /** The events after that. */
  #events: WrittenEvent[] = [];
  /** The newest etcd revision that the watch has delivered. */
  #seen = 0n;
  #leader: KnownLeader | undefined;
  #stream: WatchStream | undefined;
  #isClosed = false;

  constructor(init: EtcdFeedInit) {
    this.#init = init;
  }

  /** The newest revision that the watch has delivered. */
  get newest(): Revision {
    return this.#newest;
  }

  /** Undefined until the cluster has had a leader. */
  get leader(): KnownLeader | undefined {
    return this.#leader;
  }

  get isClosed(): boolean {
    return this.#isClosed;
  }

  get secrets(): ReadonlyMap<string, string> {
    return this.#secrets;
  }

  /** The events that the store has not consumed. */
  get events(): readonly WrittenEvent[] {
    return this.#events;
  }

  /** Undefined if the revision does not exist, or is too old. */
  headAt(revision: Revision): KnownHead | undefined {
    return this.#heads.get(revision);
  }

  /** Begins after these revisions of the store and of etcd. */
  start(revision: Revision, modRevision: bigint): void {
    this.consume(revision);
    this.#newest = revision;
    this.#seen = modRevision;
    this.#follow();
  }

  close(): void {
    this.#isClosed = true;
    const stream = this.#stream;
    this.#stream = undefined;
    stream?.cancel();
  }

  /** Calls back when there are new events. */
  watch(listener: () => void): () => void {
    this.#listeners.add(listener);
    return () => void this.#listeners.delete(listener);
  }

  watchLeader(listener: () => void): void {
    this.#leaderListeners.add(listener);
  }

  /** The store has all events up to this revision. */
  consume(revision: Revision): void {
    this.#consumed = revision;
    this.#events = this.#events.filter((event) => event.revision > revision);
  }

  /** This manager sends these transactions to etcd, so their events need no decoding. */
  expect(token: string, transactions: readonly StoreEvent[]): void {
    this.#sent.set(token, transactions);
  }

  /** The transactions were refused. */
  stopExpecting(token: string): void {
    this.#sent.delete(token);
  }

  noteHead({ revision, token }: Head, modRevision: bigint): void {
    this.#heads.set(revision, { modRevision, token });
    const [oldest] = this.#heads.keys();
    if (this.#heads.size > HEADS_MAX && oldest !== undefined) this.#heads.delete(oldest);
  }

  noteLeader(nodeID: string, modRevision: bigint): void {
    this.#leader = { nodeID, modRevision };
    for (const listener of this.#leaderListeners) listener();
  }

  noteSecrets(secrets: Iterable<readonly [name: string, value: string]>): void {
    for (const [name, value] of secrets) this.#secrets.set(name, value);
  }

  #follow(): void {
    if (this.#isClosed) return;
    const { client, clock, codec } = this.#init;
    const { key, rangeEnd } = ALL_KEYS;
    const stream = client.watch(key, rangeEnd, this.#seen + 1n);
    this.#stream = stream;
    stream.on("data", (response: WatchResponse) => {
      if (this.#stream !== stream) return;
      if (response.canceled) return this.#giveUp("etcd has compacted changes that it missed");
      try {
        for (const written of writtenIn(response.events, codec)) this.#onWritten(written);
      } catch (error) {
        if (!(error instanceof MissingKeyError)) throw error;
        // The other managers have the key. This manager gets it when the store is opened again.
        this.#giveUp("it lacks a key");
      }
    });
    const again = () => {
      if (this.#stream !== stream) return;
      this.#stream = undefined;
      stream.cancel();
      clock.timer("etcd watch", WATCH_AGAIN_MS, () => this.#follow());
    };
    stream.on("error", (error) => {
      // etcd sends up to 1,000 missed transactions in one message, whatever their size.
      if (isTooLarge(error)) this.#giveUp("it missed more changes than one message holds");
      else again();
    });
    stream.on("end", again);
  }

  /** Ends the watch, because later events must not be applied after a gap. */
  #giveUp(reason: string): void {
    if (this.#isClosed) return;
    this.close();
    this.#init.onStale(reason);
  }

  #onWritten(written: Written): void {
    const { modRevision, head, leader } = written;
    this.noteSecrets(written.secrets);
    if (head !== undefined) {
      const own = this.#sent.get(head.token);
      // Other transactions up to this revision were refused, or never arrived.
      for (const [token, transactions] of this.#sent) {
        if ((transactions.at(-1)?.revision ?? 0) <= head.revision) this.#sent.delete(token);
      }
      // The watch may be later than the answer to the store's own commit.
      if (head.revision > this.#consumed) {
        this.#events.push(...(own ?? [{ revision: head.revision, changes: written.changes() }]));
      }
      this.#newest = head.revision;
      this.noteHead(head, modRevision);
    }
    if (leader !== undefined) this.noteLeader(leader, modRevision);
    this.#seen = modRevision;
    if (this.newest > this.#consumed) for (const listener of this.#listeners) listener();
  }
}
