/** A task's life, as all control loops see it. */

import { presenceIn } from "../nodes/node-state.ts";
import { isTaskStateAtLeast, isTerminal, type Node, type Task } from "../objects.ts";

/**
 * A phase combines a task's desired state with its reported state. A task is _wanted_ in the first four phases.
 *
 *     pending ──▶ starting ──▶ running ──▶ exited
 *        │           │            │           │
 *        │           └────────────┴▶ stopping │
 *        └──────────────────────────────┴─────┴──▶ history
 */
export type TaskPhase =
  /** The task waits for its addresses or for a node. */
  | "pending"
  /** Its node prepares or starts it. It may also wait there in the desired state `ready`. */
  | "starting"
  | "running"
  /** It has ended by itself, perhaps before it ran, and still has its slot. */
  | "exited"
  /** It should stop, and its node has not reported its end. */
  | "stopping"
  /** It has ended and has lost its slot, or was cancelled before it had a node. */
  | "history";

export function phaseOf(task: Task): TaskPhase {
  const { state } = task.status;
  const isAssigned = isTaskStateAtLeast(state, "assigned");
  if (!isWanted(task)) return isAssigned && !isTerminal(state) ? "stopping" : "history";
  if (state === "running") return "running";
  if (isTerminal(state)) return "exited";
  return isAssigned ? "starting" : "pending";
}

export function isInPhase(task: Task, ...phases: readonly TaskPhase[]): boolean {
  return phases.includes(phaseOf(task));
}

/** Whether the desired state is `ready` or `running`. */
export function isWanted(task: Task): boolean {
  return !isTaskStateAtLeast(task.desiredState, "complete");
}

/** Whether the task will never run again. */
export function hasEnded(task: Task): boolean {
  const phase = phaseOf(task);
  return phase === "exited" || phase === "history";
}

/** Whether the container runs, and no health check has failed. The task may be stopping. */
export function isHealthy({ status }: Task): boolean {
  return status.state === "running" && status.unhealthy !== true;
}

/** Whether the task is healthy and present. It may be stopping. */
export function isServing(task: Task, nodes: ReadonlyMap<string, Node>): boolean {
  return isHealthy(task) && presenceIn(nodes, task) === "present";
}

/** Whether the task's node has prepared it, and waits for the order to start it. */
export function isPrepared(task: Task): boolean {
  const isReady = task.desiredState === "ready" && isTaskStateAtLeast(task.status.state, "ready");
  return isReady && phaseOf(task) !== "exited";
}

/** Whether an update has made the task for a slot that served. The task then inherits its predecessor's room. */
export function replacesServingTask({ orchestration }: Task): boolean {
  return orchestration?.origin === "update" && orchestration.isExcused !== true;
}

/** Whether the task should run, and waits for the services in `weft.after`. */
export function isDeferred(task: Task): boolean {
  return task.orchestration?.isDeferred === true && isWanted(task);
}

/**
 * Whether the task was interrupted, and its successor starts at once. An interruption is no failure, so only a delay
 * that the user has set applies.
 */
export function skipsRestartDelay({ status, spec }: Task): boolean {
  const { condition, delay = 0 } = spec.restartPolicy ?? {};
  return status.interrupted === true && condition !== "none" && delay === 0;
}

/** Clients wait through a restart delay of up to 10 s. Docker's CLI sets 5 s together with any other restart option. */
const AWAITED_DELAY_NS_MAX = 10e9;

/** Whether the clients of an interrupted task wait for its successor. */
export function clientsAwaitSuccessor({ status, spec }: Task): boolean {
  const { condition, delay = 0 } = spec.restartPolicy ?? {};
  return status.interrupted === true && condition !== "none" && delay <= AWAITED_DELAY_NS_MAX;
}
