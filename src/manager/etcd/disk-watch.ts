/**
 * Watches the free disk space of a manager. etcd exits when the disk is full, and the cluster needs an election if that
 * was the leader. The leader therefore hands over while some space is left.
 */
import { statfs } from "node:fs/promises";
import type { Clock, Timer } from "../../base/clock.ts";
import type { Startable } from "../../base/lifecycle.ts";
import type { Logger } from "../../base/logger.ts";

/** etcd allocates 64 MB at once for its log. */
const FREE_BYTES_MIN = 300 * 1024 * 1024;
const PERIOD_MS = 2_000;
/**
 * The minimum time between two handovers. The next leader's disk may be full too, and would hand the leadership back.
 */
const HAND_OVER_AGAIN_MS = 60_000;

export interface DiskWatchInit {
  readonly directory: string;
  readonly clock: Clock;
  readonly log: Logger;
  /** Hands the leadership to another manager if this one leads. */
  readonly handOver: () => Promise<void>;
  readonly freeBytes?: (directory: string) => Promise<number>;
}

export class DiskWatch implements Startable {
  readonly #init: DiskWatchInit;
  #freeBytes = Number.POSITIVE_INFINITY;
  #handedOverAt = Number.NEGATIVE_INFINITY;
  #timer: Timer | undefined;
  #stopped = false;

  constructor(init: DiskWatchInit) {
    this.#init = init;
  }

  get freeBytes(): number {
    return this.#freeBytes;
  }

  /** The warning for users. Empty while there is enough space. */
  get problem(): string {
    if (this.#freeBytes >= FREE_BYTES_MIN) return "";
    const [free, needed] = [this.#freeBytes, FREE_BYTES_MIN].map((bytes) => bytes / 1024 ** 2);
    return (
      `the disk of this manager has ${Math.floor(free ?? 0)} MB left, and etcd needs ${needed} MB: ` +
      `make room on the file system of ${this.#init.directory}`
    );
  }

  start(): void {
    void this.#check().finally(() => {
      if (this.#stopped) return;
      this.#timer = this.#init.clock.timer("disk", PERIOD_MS, () => this.start());
    });
  }

  async stop(): Promise<void> {
    this.#stopped = true;
    this.#timer?.cancel();
  }

  async #check(): Promise<void> {
    const { directory, clock, log, handOver, freeBytes = freeBytesOf } = this.#init;
    const before = this.problem;
    this.#freeBytes = await freeBytes(directory).catch(() => Number.POSITIVE_INFINITY);
    if (this.problem === "") {
      if (before !== "") log.info("the disk of this manager has room again");
      return;
    }
    if (before === "") log.warn(this.problem);
    const now = clock.monotonic();
    if (now - this.#handedOverAt < HAND_OVER_AGAIN_MS) return;
    this.#handedOverAt = now;
    await handOver().catch(() => {});
  }
}

async function freeBytesOf(directory: string): Promise<number> {
  const { bavail, bsize } = await statfs(directory);
  return bavail * bsize;
}
