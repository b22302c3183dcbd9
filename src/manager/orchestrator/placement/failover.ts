/**
 * Keeps a slot with its data. A task waits for an absent node before it is replaced elsewhere. Its successors start on
 * the same node. It takes its slot back from a replacement (docs/internals/decisions/0018).
 */
import { meetsExpressions } from "../../../shared/cluster/nodes/constraints.ts";
import { nodeStateOf } from "../../../shared/cluster/nodes/node-state.ts";
import type { Node, Orchestration, Task } from "../../../shared/cluster/objects.ts";
import {
  awaitsNode,
  failoverMsOf,
  mayReclaimSlot,
} from "../../../shared/cluster/tasks/failover.ts";
import { homesOf } from "../../local-volumes/task-place.ts";
import type { ServiceContext } from "../service-context.ts";

/** Binds a new task to its predecessor's node, if the slot has its data there. */
export function atHomeOf(predecessor: Task | undefined, task: Task): Task {
  if (predecessor?.nodeID === undefined || predecessor.orchestration?.isAtHome !== true)
    return task;
  if (failoverMsOf(task) === 0) return task;
  return noted({ ...task, nodeID: predecessor.nodeID }, { isAtHome: true });
}

/** Binds a new slot's task to an absent node with its data. It then takes the slot back when that node returns. */
export function atAbsentHome({ snapshot }: ServiceContext, task: Task): Task {
  if (task.nodeID !== undefined) return task;
  const home = homesOf(snapshot, task).find((node) => {
    const { kind } = nodeStateOf(node);
    return kind === "unreachable" || kind === "Engine away";
  });
  if (home === undefined || !meetsExpressions(task.spec.placement?.constraints, home)) return task;
  return noted({ ...task, nodeID: home.id }, { isAtHome: true });
}

/** Whether a reachable node has refused a task that is bound to it for the whole wait, as when the node is paused. */
export function isRefusedAtHome({ deadlines }: ServiceContext, task: Task, node: Node): boolean {
  if (task.status.state !== "pending" || task.status.err === undefined) return false;
  const waitMs = failoverMsOf(task);
  return (
    deadlines.hasLasted(node.id, waitMs) &&
    deadlines.reached(task.id, Date.parse(task.createdAt), waitMs)
  );
}

/** Whether the task keeps others out of its slot until its node returns. */
export function awaitsNodeIn(context: ServiceContext, task: Task): boolean {
  return awaitsNode(task, nodeOf(context, task));
}

/** Whether the task stays wanted beside its replacement, because its absent node has the data. */
export function mayReclaimSlotIn(context: ServiceContext, task: Task): boolean {
  return mayReclaimSlot(task, nodeOf(context, task));
}

export function nodeOf({ nodes }: ServiceContext, task: Task): Node | undefined {
  return nodes.get(task.nodeID ?? "");
}

export function noted(task: Task, notes: Orchestration): Task {
  return { ...task, orchestration: { ...task.orchestration, ...notes } };
}
