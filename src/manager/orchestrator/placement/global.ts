/** Global services: one task on each node that is up, not drained, and meets the constraints. */
import { meetsExpressions } from "../../../shared/cluster/nodes/constraints.ts";
import type { Node, Task } from "../../../shared/cluster/objects.ts";
import { hasLeft, isUsable, isWanted } from "../../../shared/cluster/tasks/task-lifecycle.ts";
import { isSettled } from "../restart.ts";
import {
  NEW_TASKS_MAX,
  newTask,
  type PlacementRules,
  type ServiceContext,
  type Step,
} from "../service-context.ts";
import { slotsOf } from "../slots.ts";
import { isLastToServe } from "./drain-handover.ts";

/**
 * A task is never replaced on another node, and waits for an absent one. No task starts on a paused node. `tasks` are
 * those of which the last serving one may have to continue. A job has none.
 */
export function globalRules(context: ServiceContext, tasks: readonly Task[]): PlacementRules {
  const nodeOf = (task: Task) => context.nodes.get(task.nodeID ?? "");
  const mayStay = (task: Task) => isMeant(context, nodeOf(task));
  const staying = tasks.filter((task) => isWanted(task) && mayStay(task));
  return {
    mustLeave: (task) => !mayStay(task) && !isLastToServe(context, task, staying),
    mayReplace: (task) => isOpen(context, nodeOf(task)),
  };
}

/** Creates a task on each node without one. After a drain that was taken back, the old task has to stop first. */
export const coverStep: Step = (context, tasks) => {
  const covered = new Set(
    slotsOf(tasks)
      .filter((slot) => slot.wanted.length > 0 || isSettled(slot, context.service))
      .map(({ slotOrNode }) => ("nodeID" in slotOrNode ? slotOrNode.nodeID : undefined)),
  );
  const added = [...context.nodes.values()]
    .filter((node) => isOpen(context, node) && !covered.has(node.id))
    .slice(0, NEW_TASKS_MAX)
    .map(({ id }) => newTask(context, { nodeID: id }, { desiredState: "ready" }));
  return added.length === 0 ? tasks : [...tasks, ...added];
};

/** Whether an update may replace the node's task. */
export function isOpen(context: ServiceContext, node: Node | undefined): boolean {
  return isEligible(context, node) && node?.spec.availability !== "pause";
}

function isEligible(context: ServiceContext, node: Node | undefined): boolean {
  return isUsable(node) && isMeant(context, node);
}

/** Whether the node should have a task, even if it is away. */
function isMeant({ service }: ServiceContext, node: Node | undefined): boolean {
  const expressions = service.spec.taskTemplate.placement?.constraints;
  if (node === undefined || hasLeft(node) || node.spec.availability === "drain") return false;
  return meetsExpressions(expressions, node);
}
