/** A cause: one thing that is wrong with a service or a node, and what to do about it. */

export type CauseKind =
  | "unplannable"
  | "no-suitable-node"
  | "start-order"
  | "unallocated"
  | "volume"
  | "image"
  | "data-elsewhere"
  | "cannot-start"
  | "out-of-memory"
  | "unhealthy"
  | "paused"
  | "disconnected"
  | "crash"
  | "program"
  | "file-access"
  | "needs-manager"
  | "unreachable"
  | "throttled"
  | "waiting"
  | "node-host"
  | "manager"
  | "no-listener"
  | "port-conflict"
  | "closed-port"
  | "proxy"
  | "server-errors"
  | "subnet"
  | "ambiguous-name"
  | "floating-address"
  | "label"
  | "certificate"
  | "old-version"
  | "closed-tunnel"
  | "packet-loss"
  | "node-down"
  | "node-network"
  | "node-kernel"
  | "earlier-run"
  | "skipped-run"
  | "canary"
  | "scaling"
  | "snapshot"
  | "update-paused"
  | "recent-release"
  | "rolled-back";

/** How bad a cause is. `failing`: clients or the service's work suffer. `warning`: they may, or they did a moment ago. */
export type Severity = "failing" | "warning";

/**
 * A service's state in one word: the severity of its worst cause, if it has one. A `complete` service is a finished
 * job, a `scheduled` one waits for its next run, and a `stopped` one runs no task on purpose, as with 0 replicas.
 */
export type Condition =
  Severity | "starting" | "updating" | "healthy" | "complete" | "scheduled" | "stopped" | "held";

/** How far a service's last deploy is. `deployStateOf` has the rules. */
export type DeployState = "pending" | "done" | "failed";

/** A problem or a remark. Its texts contain no times, so they stay the same while the cause does. */
export interface Cause {
  readonly kind: CauseKind;
  readonly severity: Severity;
  /** What is wrong, written like an error: in lower case, and without a full stop. */
  readonly problem: string;
  /** The advice, in whole sentences. Empty if none is known. */
  readonly fix: string;
  /** The further advice that starts the ended tasks again. It fits only while the service has their version. */
  readonly restart?: string;
  /** The advice has a command that changes the service's spec. That also starts its ended tasks again. */
  readonly changesSpec?: true;
  /** Only a user can end it, so `weft why --wait` does not wait for that. */
  readonly isLasting?: true;
  /** Tasks wait for other tasks that are under way. The cause is a remark, which the tasks' errors show too. */
  readonly isWait?: true;
  /** Without a fix: what was checked. */
  readonly checked?: string;
  /**
   * How certain the harm is. Absent if the harm is seen or certain. `possible`: the fact may be intended, and can also
   * make a program fail. `none`: it explains no failure. `judged` decides from this whether the cause is a problem.
   */
  readonly harm?: "possible" | "none";
  readonly taskIDs: readonly string[];
  readonly nodeIDs: readonly string[];
  /** The published ports concerned, as "tcp/8080". */
  readonly ports: readonly string[];
  /** The last lines of a task's log or of its health check. Only users of a manager's API may see them. */
  readonly output?: { readonly of: string; readonly lines: readonly string[] };
}

/** The whole advice of a present cause. */
export function adviceOf({ fix, restart }: Cause): string {
  return [fix, restart].filter(Boolean).join(" ");
}

/** The fields of a wait that ends by itself, as in each deploy. */
export const ORDINARY_WAIT = { severity: "warning", harm: "none", isWait: true } as const;

type Concerned = "taskIDs" | "nodeIDs" | "ports";

/** A cause that concerns no task, node or port unless it names them. */
export function cause(init: Omit<Cause, Concerned> & Partial<Pick<Cause, Concerned>>): Cause {
  return { taskIDs: [], nodeIDs: [], ports: [], ...init };
}
