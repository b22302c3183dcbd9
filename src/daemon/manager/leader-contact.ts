/** Brings a manager's copy of the store up to date before a read, and warns when that is not possible. */

import { type Clock, delay } from "../../base/clock.ts";
import { ELECTION_MS, QUIET_MS } from "../../manager/etcd/elections.ts";
import type { ReplicatedStore } from "../../manager/etcd/replicated-store.ts";
import type { Outdated } from "../api/request/backend.ts";

/** The time that a read waits for the newest state. Then it gets this manager's copy. */
const REFRESH_MS_MAX = 500;
/** An election takes two election timeouts at most. The winner leads within this time. */
const TAKE_OVER_MS = 2_000;
const POLL_MS = 50;

const CUT_OFF = {
  problem: "this manager reaches no leader, so its answers may be outdated",
  fix: "check the managers' load, disks and network. Then run 'docker info' on the others, and start those that are off",
};
const BEHIND = {
  problem: "the leader has not confirmed this manager's state, so its answers may be outdated",
  fix: "ask another manager, and check this host's load, disk and network",
};

export type Replica = Pick<
  ReplicatedStore,
  "leader" | "leaderlessMs" | "hasMajority" | "managers" | "isReachable" | "quietMs" | "refresh"
>;

export interface LeaderContactInit {
  readonly clock: Clock;
  readonly electionMs?: number | undefined;
  /** Undefined on a manager that leads, and until the store can be read. */
  readonly replica: () => Replica | undefined;
}

export class LeaderContact {
  readonly #init: LeaderContactInit;
  /** Whether the last refresh has failed. */
  #isBehind = false;

  constructor(init: LeaderContactInit) {
    this.#init = init;
  }

  /** Undefined if the last refresh has made this manager's copy current. */
  get outdated(): Outdated | undefined {
    const replica = this.#init.replica();
    if (replica === undefined) return undefined;
    if (replica.leader !== undefined) return this.#isBehind ? { warning: BEHIND } : undefined;
    const reachable = Object.keys(replica.managers).filter((id) => replica.isReachable(id));
    return { warning: CUT_OFF, withoutLeader: { reachable } };
  }

  /** Resolves when this manager's copy is current, or after REFRESH_MS_MAX. */
  async refresh(): Promise<void> {
    const replica = this.#init.replica();
    if (replica?.leader === undefined) return;
    this.#isBehind = await replica.refresh(REFRESH_MS_MAX).then(
      () => false,
      () => true,
    );
  }

  /** Like `refresh`, but also waits for the result of an election. It does not wait once a quorum is known to be lost. */
  async refreshAfterElection(): Promise<void> {
    const { clock, electionMs = ELECTION_MS } = this.#init;
    const limitMs = 2 * electionMs + TAKE_OVER_MS;
    const until = clock.monotonic() + limitMs;
    await this.refresh();
    while (this.#mayBeElecting(limitMs) && clock.monotonic() < until) {
      await delay(clock, "election", POLL_MS);
      await this.refresh();
    }
  }

  #mayBeElecting(limitMs: number): boolean {
    const replica = this.#init.replica();
    if (replica?.hasMajority !== true) return false;
    if (replica.leader === undefined) return replica.leaderlessMs < limitMs;
    return this.#isBehind && replica.quietMs(replica.leader.nodeID) > QUIET_MS;
  }
}
