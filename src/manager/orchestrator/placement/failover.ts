/**
 * Keeps a slot with its data. A task waits for an absent node before it is replaced elsewhere. Its successors start on
 * the same node. It takes its slot back from a replacement (docs/internals/decisions/0018).
 */
import { meetsExpressions } from "../../../shared/cluster/nodes/constraints.ts";
import { nodeStateOf, presenceIn } from "../../../shared/cluster/nodes/node-state.ts";
import type { Node, Orchestration, Task } from "../../../shared/cluster/objects.ts";
import {
  awaitsNode,
  failoverMsOf,
  isJobOutcomeUnknown,
  makesHome,
  mayReclaimSlot,
} from "../../../shared/cluster/tasks/failover.ts";
import { isWanted, phaseOf } from "../../../shared/cluster/tasks/task-lifecycle.ts";
import { homesOf } from "../../local-volumes/task-place.ts";
import { hasClaimOn } from "../../local-volumes/volume-claims.ts";
import type { PlacementRules, ServiceContext } from "../service-context.ts";
import { afterEnding } from "../slots/slot-state.ts";
import { changedTasks, slotsOf } from "../slots/slots.ts";

/** Gives up tasks whose wait is over, and stops the replacements of tasks that have returned with their data. */
export function failoverStep(
  context: ServiceContext,
  tasks: readonly Task[],
  { mustLeave }: Pick<PlacementRules, "mustLeave">,
): readonly Task[] {
  const isBack = (task: Task) =>
    mayReclaimSlot(task, nodeOf(context, task)) &&
    presenceIn(context.nodes, task) !== "absent" &&
    !mustLeave(task);
  const replacements = slotsOf(tasks).flatMap(({ wanted }) => {
    const original = wanted.length > 1 ? wanted.find(isBack) : undefined;
    return original === undefined ? [] : wanted.filter((task) => task !== original);
  });
  const left = afterEnding(tasks, { kind: "reclaimed", tasks: replacements });
  return changedTasks(left, (task) => noteWait(context, noteHome(context, task)));
}

function noteHome(context: ServiceContext, task: Task): Task {
  if (task.slot === undefined || task.orchestration?.isAtHome === true) return task;
  const node = nodeOf(context, task);
  const hasHome =
    task.status.state === "running"
      ? makesHome(task)
      : isWanted(task) && node !== undefined && hasClaimOn(node, task);
  return hasHome ? noted(task, { isAtHome: true }) : task;
}

function noteWait({ nodes, deadlines }: ServiceContext, task: Task): Task {
  const { slot, nodeID, desiredState, orchestration } = task;
  if (slot === undefined || nodeID === undefined || phaseOf(task) === "history") return task;
  if (presenceIn(nodes, task) !== "absent") {
    if (orchestration?.isGivenUp !== true) return task;
    const { isGivenUp: _isGivenUp, ...rest } = orchestration;
    return { ...task, orchestration: rest };
  }
  if (orchestration?.isGivenUp === true) return task;
  const hasNoData = desiredState === "ready" && orchestration?.isAtHome !== true;
  const isWaitOver =
    hasNoData ||
    !awaitsNode(task, nodes.get(nodeID)) ||
    (!isJobOutcomeUnknown(task, nodes.get(nodeID)) &&
      deadlines.hasLasted(nodeID, failoverMsOf(task, nodes.get(nodeID))));
  return isWaitOver ? noted(task, { isGivenUp: true }) : task;
}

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

function nodeOf({ nodes }: ServiceContext, task: Task): Node | undefined {
  return nodes.get(task.nodeID ?? "");
}

function noted(task: Task, notes: Orchestration): Task {
  return { ...task, orchestration: { ...task.orchestration, ...notes } };
}
