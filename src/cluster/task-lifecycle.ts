/** The state of tasks and nodes, as all control loops interpret it. */
import { isTaskStateAtLeast, isTerminal, type Node, type Task } from "./objects.ts";

/** Whether the orchestrator wants the task to run, also after a delay. */
export function isWanted(task: Task): boolean {
  return !isTaskStateAtLeast(task.desiredState, "complete");
}

/** Whether the task has ended, or was cancelled before it was assigned to a node. */
export function isOver(task: Task): boolean {
  if (isTerminal(task.status.state)) return true;
  return !isWanted(task) && !isTaskStateAtLeast(task.status.state, "assigned");
}

/**
 * Whether the next task starts without a delay. A task that was stopped from outside did not fail, so only a delay that
 * the user has set applies.
 */
export function isSucceededAtOnce({ status, spec }: Task): boolean {
  const { condition, delay = 0 } = spec.restartPolicy ?? {};
  return status.interrupted === true && condition !== "none" && delay === 0;
}

/** Whether the node can run tasks. Down and drained nodes cannot. */
export function isUsable(node: Node | undefined): node is Node {
  return node !== undefined && node.status.state !== "down" && node.spec.availability !== "drain";
}

/** Whether the node is unreachable and may return with its tasks. */
export function isAway(node: Node | undefined): boolean {
  return node?.status.state === "down" && !hasLeft(node);
}

/** Whether the node is in touch, and down only because its runtime is away. */
export function lacksRuntime({ status, description }: Node): boolean {
  const problem = description?.runtimeProblem;
  return status.state === "down" && problem !== undefined && status.message === problem;
}

/** Whether the node is down and serves nothing. With `live-restore`, a node serves while its runtime is away. */
export function isOutOfService(node: Node): boolean {
  return node.status.state === "down" && survivorsOn(node) === undefined;
}

/** Whether the task's node is down, and does not report that the task still runs. */
export function isDownWith(task: Task, node: Node | undefined): boolean {
  return node?.status.state === "down" && survivorsOn(node)?.includes(task.id) !== true;
}

/** Whether the task is unreachable with its node, and may return. */
export function isAwayWith(task: Task, node: Node | undefined): boolean {
  return isAway(node) && isDownWith(task, node);
}

function survivorsOn(node: Node): readonly string[] | undefined {
  return lacksRuntime(node) ? node.description?.survivingTasks : undefined;
}

/**
 * The status message of a node that has left. It stays in the list until it is removed, and joins again as a new node.
 */
export const LEFT_MESSAGE = "the node left the swarm";

export function hasLeft({ status }: Node): boolean {
  return status.state === "down" && status.message === LEFT_MESSAGE;
}
