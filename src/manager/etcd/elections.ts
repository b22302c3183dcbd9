/** The election timeout of the managers, and the count of their elections. */
import type { Clock } from "../../base/clock.ts";
import { InvalidParameterError } from "../../base/errors.ts";
import type { Count } from "../../base/metrics/metrics.ts";
import { parseDuration } from "../../base/text/duration.ts";
import type { ManagerWarning } from "../../shared/cluster/nodes/manager-warning.ts";

/** The default time without a heartbeat before an election. Raft adds a random time of up to as much. */
export const ELECTION_MS = 4_000;
export const ELECTION_MS_MIN = 1_000;
/** Docker Swarm's timeout. */
const ELECTION_MS_MAX = 10_000;
/** So many elections within RECENT_MS are a problem. A manager sees fewer when five are upgraded in turn. */
const FREQUENT = 5;
const RECENT_MS = 3_600_000;

/** Reads the value of `--election-timeout`. */
export function parseElectionTimeout(text: string): number {
  const ms = parseDuration(text) ?? 0;
  if (ms >= ELECTION_MS_MIN && ms <= ELECTION_MS_MAX) return Math.round(ms);
  throw new InvalidParameterError(
    `--election-timeout must be a duration from ${ELECTION_MS_MIN / 1_000}s to ${ELECTION_MS_MAX / 1_000}s, not "${text}"`,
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

/** The leader sends this many heartbeats within an election timeout. They are a large part of an idle manager's cost. */
const HEARTBEATS = 10;
/** etcd demands five intervals in an election timeout. The first has partly passed, so five take ELECTION_MS_MIN on average. */
const HEARTBEAT_MS_MIN = 220;
/**
 * A manager does not know the leader's timeout, and its own may be the shortest. It may then begin an
 * election after 880 ms, so two heartbeats have to fit into that time.
 */
export const HEARTBEAT_MS_MAX = 400;

/** The leader may have failed after this time without data. */
export const QUIET_MS = 2 * HEARTBEAT_MS_MAX;

/** etcd counts its election timeout in whole heartbeat intervals, and would round it down. */
export function timingOptions(electionMs = ELECTION_MS): readonly string[] {
  const share = Math.ceil(electionMs / HEARTBEATS);
  const heartbeatMs = Math.min(Math.max(share, HEARTBEAT_MS_MIN), HEARTBEAT_MS_MAX);
  const intervals = Math.ceil(electionMs / heartbeatMs);
  return [`--heartbeat-interval=${heartbeatMs}`, `--election-timeout=${intervals * heartbeatMs}`];
}
