/** Global services: one task on each node that is up, not drained, and meets the constraints. */

import { meetsExpressions } from "../../../shared/cluster/nodes/constraints.ts";
import { canHostTasks, isDrainedOrGone } from "../../../shared/cluster/nodes/node-state.ts";
import type { Node, Task } from "../../../shared/cluster/objects.ts";
import { isWanted } from "../../../shared/cluster/tasks/task-lifecycle.ts";
import type {
  PlacementRules,
  ServiceContext,
  ServiceOnNodes,
  WantedSlots,
} from "../service-context.ts";
import { isEndedByPolicy } from "../slots/restart-policy.ts";
import { slotsOf } from "../slots/slots.ts";
import { isLastToServe } from "./drain-handover.ts";

/**
 * A task is never replaced on another node, and waits for an absent one. No task starts on a paused node. `tasks` are
 * those of which the last serving one may have to continue. A job passes an empty list.
 */
export function globalRules(context: ServiceContext, tasks: readonly Task[]): PlacementRules {
  const nodeOf = (task: Task) => context.nodes.get(task.nodeID ?? "");
  const mayStay = (task: Task) => shouldHaveTask(context, nodeOf(task));
  const staying = tasks.filter((task) => isWanted(task) && mayStay(task));
  return {
    mustLeave: (task) => !mayStay(task) && !isLastToServe(context, task, staying),
    mayReplace: (task) => takesGlobalTask(context, nodeOf(task)),
  };
}

/** Finds the nodes that lack a task. */
export function slotsOnNodes(context: ServiceContext, tasks: readonly Task[]): WantedSlots {
  const covered = new Set(
    slotsOf(tasks)
      .filter((slot) => slot.wanted.length > 0 || isEndedByPolicy(slot, context.service))
      .map(({ slotOrNode }) => ("nodeID" in slotOrNode ? slotOrNode.nodeID : undefined)),
  );
  const vacancies = [...context.nodes.values()]
    .filter((node) => takesGlobalTask(context, node) && !covered.has(node.id))
    .map(({ id }) => ({ nodeID: id }));
  return { kept: tasks, vacancies };
}

/** Whether the node may get a new task of the service now. */
export function takesGlobalTask(context: ServiceOnNodes, node: Node | undefined): boolean {
  return canHostTasks(node) && shouldHaveTask(context, node) && node?.spec.availability !== "pause";
}

/** Whether the node should have a task, even if it is away. */
function shouldHaveTask({ service }: ServiceOnNodes, node: Node | undefined): boolean {
  const expressions = service.spec.taskTemplate.placement?.constraints;
  if (node === undefined || isDrainedOrGone(node)) return false;
  return meetsExpressions(expressions, node);
}
