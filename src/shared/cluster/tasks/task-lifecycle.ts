/** The state of tasks and nodes, as all control loops interpret it. */
import { isTaskStateAtLeast, isTerminal, type Task } from "../objects.ts";

/** Whether the orchestrator wants the task to run, also after a delay. */
export function isWanted(task: Task): boolean {
  return !isTaskStateAtLeast(task.desiredState, "complete");
}

/** Whether the task should run, and waits for the services in `weft.after`. */
export function isDeferred(task: Task): boolean {
  return task.orchestration?.isDeferred === true && isWanted(task);
}

/** Whether the task has ended, or was cancelled before it was assigned to a node. */
export function isOver(task: Task): boolean {
  if (isTerminal(task.status.state)) return true;
  return !isWanted(task) && !isTaskStateAtLeast(task.status.state, "assigned");
}

/**
 * Whether the next task starts without a delay. An interrupted task did not fail, so only a delay that
 * the user has set applies.
 */
export function isSucceededAtOnce({ status, spec }: Task): boolean {
  const { condition, delay = 0 } = spec.restartPolicy ?? {};
  return status.interrupted === true && condition !== "none" && delay === 0;
}

/** Clients wait through a restart delay of up to 10 s. Docker's CLI sets 5 s together with any other restart option. */
const AWAITED_DELAY_NS_MAX = 10e9;

/** Whether the clients of an interrupted task wait for its successor. */
export function isSucceededSoon({ status, spec }: Task): boolean {
  const { condition, delay = 0 } = spec.restartPolicy ?? {};
  return status.interrupted === true && condition !== "none" && delay <= AWAITED_DELAY_NS_MAX;
}
