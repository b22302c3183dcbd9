/** The election timeout of the managers, and the count of their elections. */
import type { Clock } from "../../base/clock.ts";
import { InvalidParameterError } from "../../base/errors.ts";
import type { Count } from "../../base/metrics/metrics.ts";
import { parseDuration } from "../../base/text/duration.ts";
import type { ManagerWarning } from "../../shared/cluster/nodes/manager-warning.ts";

/** The default and minimum time without a heartbeat before an election. Raft adds a random time of up to as much. */
export const ELECTION_MS = 1_000;
/** Docker Swarm's timeout. */
const ELECTION_MS_MAX = 10_000;
/** So many elections within RECENT_MS are a problem. A manager sees fewer when five are upgraded in turn. */
const FREQUENT = 5;
const RECENT_MS = 3_600_000;

/** Reads the value of `--election-timeout`. */
export function parseElectionTimeout(text: string): number {
  const ms = parseDuration(text) ?? 0;
  if (ms >= ELECTION_MS && ms <= ELECTION_MS_MAX) return Math.round(ms);
  throw new InvalidParameterError(
    `--election-timeout must be a duration from ${ELECTION_MS / 1_000}s to ${ELECTION_MS_MAX / 1_000}s, not "${text}"`,
  );
}

/** Counts the elections that this manager sees, including planned handovers. */
export class Elections {
  readonly #clock: Clock;
  readonly #total: Count | undefined;
  #term: bigint | undefined;
  /** The times of the elections within RECENT_MS before the last one. */
  #times: readonly number[] = [];

  constructor(clock: Clock, total?: Count) {
    this.#clock = clock;
    this.#total = total;
  }

  /** Takes raft's term while there is a leader. A failed election raises the term too, so any increase counts once. */
  noteTerm(term: bigint): void {
    if (this.#term !== undefined && term > this.#term) {
      this.#times = [...this.#recent(), this.#clock.monotonic()];
      this.#total?.add();
    }
    this.#term = term;
  }

  get warning(): ManagerWarning | undefined {
    const { length } = this.#recent();
    if (length < FREQUENT) return undefined;
    return {
      problem: `the managers have elected a leader ${length} times within an hour`,
      fix: "look for overloaded managers, slow disks and lost packets, or raise --election-timeout on all managers",
    };
  }

  #recent(): readonly number[] {
    const since = this.#clock.monotonic() - RECENT_MS;
    return this.#times.filter((at) => at > since);
  }
}

/**
 * The interval of the heartbeats that the leader's etcd sends. They are a large part of an idle manager's cost, so the default
 * election timeout has only five intervals, which is etcd's minimum. The first interval has partly passed when a heartbeat
 * arrives. Five intervals therefore take ELECTION_MS on average.
 */
export const HEARTBEAT_MS = 220;

/** The leader may have failed after this time without data. */
export const QUIET_MS = 2 * HEARTBEAT_MS;

/** etcd counts its election timeout in whole heartbeat intervals, and would round it down. */
export function timingOptions(electionMs = ELECTION_MS): readonly string[] {
  const intervals = Math.ceil(electionMs / HEARTBEAT_MS);
  return [`--heartbeat-interval=${HEARTBEAT_MS}`, `--election-timeout=${intervals * HEARTBEAT_MS}`];
}
