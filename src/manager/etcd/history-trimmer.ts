/**
 * Keeps deploys of files from filling etcd. etcd limits its log in memory by the number of entries, and its earlier values by
 * their age. Neither bounds their size, so the leader shortens both after large writes. That reaches all members.
 */
import type { Clock } from "../../base/clock.ts";
import { Reconciler } from "../../base/lifecycle.ts";
import type { Logger } from "../../base/logger.ts";
import { jsonBytesOf, writtenObjects } from "../store/batches.ts";
import type { StoreEvent } from "../store/store.ts";
import { writeEmptyEntries } from "./empty-entries.ts";
import type { EtcdClient } from "./etcd-client.ts";
import { CATCH_UP_ENTRIES, SNAPSHOT_ENTRIES } from "./etcd-member.ts";

/** The size of the written secrets and configs from which etcd is trimmed. */
const WRITTEN_BYTES_MAX = 12 * 1024 * 1024;

export interface HistoryTrimmerInit {
  readonly client: EtcdClient;
  readonly clock: Clock;
  readonly log: Logger;
  readonly writtenBytesMax?: number;
}

export class HistoryTrimmer {
  readonly #init: HistoryTrimmerInit;
  readonly #reconciler: Reconciler;
  readonly #stopped = new AbortController();
  #writtenBytes = 0;
  /** etcd's revision at the last trim. */
  #lastRevision: bigint | undefined;

  constructor(init: HistoryTrimmerInit) {
    this.#init = init;
    this.#reconciler = new Reconciler({
      clock: init.clock,
      pass: () => this.#trim(),
      onError: (error) => init.log.debug("etcd is not trimmed yet", { error }),
    });
  }

  /** Notes the transactions that this manager has written. */
  noteCommit(transactions: readonly StoreEvent[]): void {
    const payloads = transactions
      .flatMap(({ changes }) => changes)
      .filter(({ kind }) => kind === "config" || kind === "secret");
    if (payloads.length > 0) this.#writtenBytes += jsonBytesOf(writtenObjects(payloads));
    if (this.#isDue) this.#reconciler.markDirty();
  }

  /** Resolves when no trim is under way. */
  idle(): Promise<void> {
    return this.#reconciler.idle();
  }

  async stop(): Promise<void> {
    this.#stopped.abort();
    await this.#reconciler.stop();
  }

  get #isDue(): boolean {
    return this.#writtenBytes >= (this.#init.writtenBytesMax ?? WRITTEN_BYTES_MAX);
  }

  async #trim(): Promise<void> {
    if (!this.#isDue) return;
    const { client } = this.#init;
    const { signal } = this.#stopped;
    const bytes = this.#writtenBytes;
    const { header } = await client.status();
    // The history since the last trim stays. A manager whose watch needs more reads the whole store again.
    if (this.#lastRevision !== undefined) await client.compact(this.#lastRevision, signal);
    await writeEmptyEntries(client, CATCH_UP_ENTRIES + SNAPSHOT_ENTRIES, signal);
    this.#lastRevision = header?.revision;
    this.#writtenBytes -= bytes;
  }
}
