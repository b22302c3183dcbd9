/**
 * Limits the size of etcd's database. etcd's own quota is off, because its alarm NOSPACE refuses every write: also
 * removals, and the record of a new leader. Weft's limit refuses only users' new objects.
 *
 * The alarm is part of etcd's data, so an etcd that ran with a quota may have left it there.
 */
import { type Clock, type Timer } from "../../base/clock.ts";
import { messageOf, UnavailableError } from "../../base/errors.ts";
import type { Startable } from "../../base/lifecycle.ts";
import type { Logger } from "../../base/logger.ts";
import { type ManagerWarning, warningText } from "../../shared/cluster/nodes/manager-warning.ts";
import type { Change, Kind } from "../store/store.ts";
import type { EtcdClient } from "./etcd-client.ts";
import type { StatusResponse } from "./gen/etcd_pb.ts";

/** etcd advises against more than 8 GB. */
const QUOTA_BYTES = 6 * 1024 ** 3;
/** Tasks are still replaced, and nodes can join. */
const REFUSED_KINDS = new Set<Kind>(["config", "secret", "service", "network", "volume"]);
const PERIOD_MS = 5_000;
/** A defragmentation stops the member for a while, so it has to free this share of the file. */
const FREE_SHARE_MIN = 0.1;

const ALARM: ManagerWarning = {
  problem: "a manager's etcd has reached its quota, and refuses all changes",
  fix: "wait a minute while the managers free space",
};

/** The error for users if etcd has refused a write because of the alarm. Other errors stay as they are. */
export function explained(error: unknown): unknown {
  if (!messageOf(error).includes("database space exceeded")) return error;
  return new UnavailableError(warningText(ALARM), { cause: error });
}

export interface QuotaInit {
  readonly client: EtcdClient;
  /** The free space on the database's file system. */
  readonly freeBytes: () => number;
  readonly clock: Clock;
  readonly log: Logger;
  readonly quotaBytes?: number;
}

export class Quota implements Startable {
  readonly #init: QuotaInit;
  readonly #quotaBytes: number;
  readonly #stopped = new AbortController();
  #usedBytes = 0;
  #isFull = false;
  #hasAlarm = false;
  #timer: Timer | undefined;

  constructor(init: QuotaInit) {
    this.#init = init;
    this.#quotaBytes = init.quotaBytes ?? QUOTA_BYTES;
  }

  /** The size of this member's data, with its history. */
  get usedBytes(): number {
    return this.#usedBytes;
  }

  get warning(): ManagerWarning | undefined {
    if (this.#isFull) return this.#fullWarning;
    return this.#hasAlarm ? ALARM : undefined;
  }

  get #fullWarning(): ManagerWarning {
    const [used, quota] = [this.#usedBytes, this.#quotaBytes].map((bytes) =>
      Math.round(bytes / 1024 ** 2),
    );
    return {
      problem: `the cluster's state takes ${used} MB in etcd, and nothing can be created above ${quota} MB`,
      fix: "remove configs, secrets or services that are not needed",
    };
  }

  /** Throws for a user's new object while the database is full. */
  admit(changes: readonly Change[]): void {
    const isNew = ({ action, kind }: Change) => action === "create" && REFUSED_KINDS.has(kind);
    if (this.#isFull && changes.some(isNew))
      throw new UnavailableError(warningText(this.#fullWarning));
  }

  start(): void {
    const { clock, log } = this.#init;
    if (this.#stopped.signal.aborted) return;
    this.#timer = clock.timer("quota", PERIOD_MS, () => {
      void this.check()
        .catch((error: unknown) => log.debug("etcd's size is not checked", { error }))
        .finally(() => this.start());
    });
  }

  async stop(): Promise<void> {
    this.#stopped.abort();
    this.#timer?.cancel();
  }

  /** Frees space if the database is at its limit, and ends the alarm. */
  async check(): Promise<void> {
    const { client, log } = this.#init;
    let status = await client.status();
    const hasAlarm = status.errors.some((error) => error.includes("NOSPACE"));
    if (hasAlarm && !this.#hasAlarm) log.warn(ALARM.problem);
    this.#hasAlarm = hasAlarm;
    if (hasAlarm || status.dbSize >= this.#quotaBytes) status = await this.#freeSpace(status);
    this.#noteSize(Number(status.dbSizeInUse));
    if (!hasAlarm) return;
    await client.disarm();
    this.#hasAlarm = false;
    log.info("etcd accepts changes again");
  }

  async #freeSpace(before: StatusResponse): Promise<StatusResponse> {
    const { client, log, freeBytes } = this.#init;
    const { signal } = this.#stopped;
    // A large file with much room in it keeps its history.
    if (this.#hasAlarm || before.dbSizeInUse >= this.#quotaBytes) {
      await client.compact(before.header?.revision ?? 0n, signal);
    }
    const compacted = await client.status();
    const [fileBytes, usedBytes] = [Number(compacted.dbSize), Number(compacted.dbSizeInUse)];
    // The new file is written beside the present one.
    if (usedBytes > fileBytes * (1 - FREE_SHARE_MIN) || freeBytes() < 2 * usedBytes)
      return compacted;
    log.info("etcd's database is defragmented", { fileBytes, usedBytes });
    await client.defragment(signal);
    return await client.status();
  }

  #noteSize(usedBytes: number): void {
    const { log } = this.#init;
    const wasFull = this.#isFull;
    this.#usedBytes = usedBytes;
    this.#isFull = usedBytes >= this.#quotaBytes;
    if (this.#isFull === wasFull) return;
    if (this.#isFull) log.warn(this.#fullWarning.problem);
    else log.info("the cluster's state has room in etcd again");
  }
}
