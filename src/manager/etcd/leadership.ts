/**
 * Decides which manager leads the cluster: the one whose etcd member is raft's leader. That manager writes its node ID
 * to `w/leader`, and every write checks this value. There is no lease, so another manager can lead without waiting for
 * one to expire.
 */
import type { Clock, Timer } from "../../base/clock.ts";
import { messageOf } from "../../base/errors.ts";
import type { Startable } from "../../base/lifecycle.ts";
import type { Logger } from "../../base/logger.ts";
import { ELECTION_MS, QUIET_MS } from "./elections.ts";
import type { EtcdClient } from "./etcd-client.ts";
import type { EtcdDriver } from "./etcd-driver.ts";
import type { StatusResponse } from "./gen/etcd_pb.ts";

/** The interval at which a manager asks its etcd for the leader. */
const POLL_MS = 1_000;
/** The shorter interval while the leader may have failed. */
const ALERT_POLL_MS = 50;
/** The shorter interval continues for this time after the last sign of a failure, because the leader may return. */
const ALERT_MS = 2_000;
/** The interval at which a manager looks for such a sign. */
const WATCH_MS = 250;
/** The time for an answer of etcd, which a starved host delays. */
const STATUS_MS = 2_000;
/**
 * The time that a leader continues while its etcd does not answer. On a busy host etcd may only be slow. This is safe,
 * because every write checks the leadership. A longer election timeout replaces it.
 */
const UNKNOWN_MS_MAX = 5_000;

export interface LeadershipInit {
  readonly nodeID: string;
  readonly client: EtcdClient;
  readonly driver: EtcdDriver;
  readonly clock: Clock;
  readonly log: Logger;
  readonly electionMs?: number | undefined;
  /** Whether the others have removed this manager's member. */
  readonly isRemoved: () => Promise<boolean>;
  /** Called with raft's term whenever etcd knows a leader. */
  readonly onTerm: (term: bigint) => void;
  /** The time since the last data from that manager's etcd. */
  readonly quietMs: (nodeID: string) => number;
  /** Whether this manager can lead. Called before it becomes the leader. */
  readonly mayLead: () => Promise<boolean>;
  /** Called when this manager has become the leader. */
  readonly onGained: () => Promise<void>;
  /** Called when this manager has lost the leadership. */
  readonly onLost: () => Promise<void>;
}

export class Leadership implements Startable {
  readonly #init: LeadershipInit;
  #isLeading = false;
  /** The time of etcd's last answer. */
  #answeredAt = Number.NEGATIVE_INFINITY;
  /** The time of the last sign that the leader may have changed. */
  #alertedAt = Number.NEGATIVE_INFINITY;
  /** The time at which etcd last knew a leader. */
  #leaderSeenAt: number;
  #isLeaderless = false;
  #timer: Timer | undefined;
  #checking: Promise<void> | undefined;
  #stopped = false;

  constructor(init: LeadershipInit) {
    this.#init = init;
    this.#leaderSeenAt = init.clock.monotonic();
  }

  get isLeading(): boolean {
    return this.#isLeading;
  }

  /** Whether etcd knew no leader in its last answer. A former leader may be reachable all the same. */
  get isLeaderless(): boolean {
    return this.#isLeaderless;
  }

  /** The time since etcd last knew a leader. */
  get leaderlessMs(): number {
    return this.#init.clock.monotonic() - this.#leaderSeenAt;
  }

  /** `isLeading` is true if this manager has just moved its store to etcd, and leads already. */
  start(isLeading = false): void {
    this.#isLeading = isLeading;
    this.#init.driver.watchLeader(() => this.check());
    this.check();
  }

  async stop(): Promise<void> {
    this.#stopped = true;
    this.#timer?.cancel();
    await this.#checking;
    await this.#lose();
  }

  /**
   * Stops without calling `onLost`, so that a leading manager continues its work. Resolves with whether this manager
   * leads.
   */
  async abandon(): Promise<boolean> {
    this.#stopped = true;
    this.#timer?.cancel();
    await this.#checking;
    return this.#isLeading;
  }

  /** Asks etcd now. */
  check(): void {
    if (this.#stopped || this.#checking !== undefined) return;
    this.#timer?.cancel();
    this.#checking = this.#check().finally(() => {
      this.#checking = undefined;
      this.#wait(this.#init.clock.monotonic() + POLL_MS);
    });
  }

  #wait(dueAt: number): void {
    if (this.#stopped) return;
    const { clock } = this.#init;
    this.#timer = clock.timer("leadership", this.#isAlert() ? ALERT_POLL_MS : WATCH_MS, () => {
      if (this.#isAlert() || clock.monotonic() >= dueAt) this.check();
      else this.#wait(dueAt);
    });
  }

  #isAlert(): boolean {
    const now = this.#init.clock.monotonic();
    if (this.#mayHaveChanged()) this.#alertedAt = now;
    return now - this.#alertedAt < ALERT_MS;
  }

  /** Whether the leader may have changed. */
  #mayHaveChanged(): boolean {
    const { driver, nodeID, quietMs } = this.#init;
    const { leader } = driver;
    if (leader === undefined || this.#isLeaderless) return true;
    if (leader === nodeID) return !this.#isLeading;
    return this.#isLeading || quietMs(leader) > QUIET_MS;
  }

  async #check(): Promise<void> {
    const { nodeID, driver, log, mayLead, onGained, electionMs = ELECTION_MS } = this.#init;
    try {
      const isFirst = await this.#hasRaftLeadership();
      if (isFirst === undefined) {
        if (driver.leader !== nodeID) await this.#lose();
        return;
      }
      if (isFirst === this.#isLeading && (!isFirst || driver.leader === nodeID)) return;
      await this.#lose();
      if (!isFirst || !(await mayLead()) || this.#stopped) return;
      await driver.lead();
      this.#isLeading = true;
      log.info("this manager leads the cluster");
      await onGained();
    } catch (error) {
      log.debug("this manager does not lead", { error });
      const unknownMs = this.#init.clock.monotonic() - this.#answeredAt;
      const isSlow =
        error instanceof StatusError && unknownMs < Math.max(UNKNOWN_MS_MAX, electionMs);
      if (!isSlow || driver.leader !== nodeID) await this.#lose();
    }
  }

  /** Undefined while etcd waits for its disk. */
  async #hasRaftLeadership(): Promise<boolean | undefined> {
    const { clock, onTerm, isRemoved } = this.#init;
    // A removed member runs for another second, and panics if it is asked for its status.
    if (await isRemoved()) return false;
    const status = await this.#status();
    this.#answeredAt = clock.monotonic();
    if (status === undefined) {
      if (!this.#isLeaderless) this.#leaderSeenAt = this.#answeredAt;
      return undefined;
    }
    const { leader, header, raftTerm } = status;
    this.#isLeaderless = leader === 0n;
    if (this.#isLeaderless) return false;
    this.#leaderSeenAt = this.#answeredAt;
    onTerm(raftTerm);
    return leader === header?.memberId;
  }

  /**
   * Undefined while etcd waits for its disk. Its status waits for each sync of its database. Its list of members does not,
   * and so shows that etcd runs.
   */
  async #status(): Promise<StatusResponse | undefined> {
    const { client } = this.#init;
    try {
      return await client.status(STATUS_MS);
    } catch (cause) {
      await client.members(false, STATUS_MS).catch(() => {
        throw new StatusError(messageOf(cause), { cause });
      });
      return undefined;
    }
  }

  async #lose(): Promise<void> {
    if (!this.#isLeading) return;
    const { driver, log, onLost } = this.#init;
    this.#isLeading = false;
    driver.stopLeading();
    log.info("this manager no longer leads the cluster");
    await onLost().catch((error: unknown) => log.error("could not stop leading", { error }));
  }
}

/** etcd does not answer. */
class StatusError extends Error {}
