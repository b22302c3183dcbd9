/**
 * The times of a node's failure, in the order in which they pass. Managers, nodes and keepers all take them from here.
 * docs/operate/node-failures.md states the results for operators, and decisions 0005 and 0018 give the reasons.
 *
 * With the defaults, from the node's last heartbeat:
 *
 *     2.25 s   silent     the manager probes its endpoints, or sooner if the gossip declares it dead
 *      < 3 s   suspected  none has answered, so its clients go elsewhere. A hung node takes `HUNG_MS` longer
 *       15 s   down       its tasks are replaced
 *     < 30 s   lost       its remaining connections are reset
 *     ≈ 30 s              its jobs and writers are replaced
 */

// Heartbeats

/** Docker's default for `--dispatcher-heartbeat`. */
export const DEFAULT_HEARTBEAT_MS = 5_000;
/** A shorter or longer setting counts as these. */
export const HEARTBEAT_MS_MIN = 1_000;
export const HEARTBEAT_MS_MAX = 300_000;
/** A node sends this many heartbeats in the time of that setting. */
export const PERIODS_PER_SETTING = 5;
/** A heartbeat is late after this many periods, since a busy host may delay it. */
export const LATE_PERIODS = 1.25;

// Silent

/** A node is silent after this many periods. One heartbeat may be lost and the next one late. */
export const GRACE_PERIODS = 2.25;
/** Gossip declares a suspected node dead after this time at the earliest. */
export const SUSPICION_MS_MIN = 1_500;
/** A live node answers a heartbeat request within this time, even if a TCP segment is lost and repeated. */
export const HEARTBEAT_ANSWER_MS = 500;
/** A living node that the other members have declared dead finds a new leader within this. */
export const DEAD_RECONNECT_MS = 2_000;
/** A restarted or upgraded daemon has a session again within this. Until then its kernel forwards connections as before. */
export const REJOIN_MS_MAX = 5_000;

// Suspected

/** Probes that began before the node was silent count only for this time. */
export const EARLY_ANSWERS_MS = 900;
/** Clients depend on the probes of a silent node, so a long heartbeat period does not delay these. */
export const PROBE_PAUSE_MS_MAX = 1_000;
/** A silent node is hung if its keeper leaves a question unanswered for this time. A busy host answers sooner. */
export const HUNG_MS = 6_000;

// Down

/** A node without a sign of life keeps its tasks for this many times `--dispatcher-heartbeat`, as in Docker. */
export const PATIENCE_HEARTBEATS = 3;
/** A suspected node is lost after this time. With the time to notice the failure, that is within 30 s. */
const SUSPECTED_MS = 25_000;
/** The wait of a task that must not run twice. It outlasts the restart of a switch or of a Docker Engine. */
export const FAILOVER_WAIT = { ms: 30_000, text: "30s" } as const;
/** The wait for a host with local data that has shut down in order. A server's firmware alone can take minutes. */
export const REBOOT_WAIT = { ms: 600_000, text: "10m" } as const;

/** The time from the finding that a node is in this state until it is lost. */
export function lostAfterMs(condition: "unreachable" | "hung"): number {
  return condition === "hung" ? SUSPECTED_MS - HUNG_MS : SUSPECTED_MS;
}

// Returning

/** After a partition, a host that has not answered by then stays down. The kernel retries neighbour discovery once a second. */
export const RETURN_MS_MAX = 2_000;
/** A node that has returned reports its tasks within this time. Otherwise their stored states count. */
export const RETURNED_MS_MAX = 5_000;
