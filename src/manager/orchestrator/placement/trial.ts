/**
 * Carries out the move that the rebalancer has begun. Unlike a drain, a move does not have to happen.
 * So the successor is on trial, and the other steps of a plan do not see it.
 * If the rebalancer gives the move up, the successor is removed, and the slot is as it was before.
 */

import { nodeStateOf } from "../../../shared/cluster/nodes/node-state.ts";
import type { Service, Task } from "../../../shared/cluster/objects.ts";
import { isStopFirst } from "../../../shared/cluster/services/update-config.ts";
import { isPrepared, isServing, isWanted } from "../../../shared/cluster/tasks/task-lifecycle.ts";
import type { BegunMove } from "../../store/queries/rebalancing.ts";
import { isDirty, type PlacementRules, type ServiceContext } from "../service-context.ts";
import { moved } from "../slots/new-tasks.ts";
import { afterEnding } from "../slots/slot-state.ts";
import { isOnTrial, slotsOf } from "../slots/slots.ts";
import { portsToAwait, REPORT_MS_MAX } from "../updates/awaited-ports.ts";
import { proofOf } from "../updates/proof.ts";

export interface Trials {
  /** The tasks for the other steps. */
  readonly regular: readonly Task[];
  readonly onTrial: readonly Task[];
}

/** Whether the old task stops before its successor starts. A clustered program would count both as members. */
export function movesStopFirst(service: Service): boolean {
  return isStopFirst(service) && (service.spec.mode.replicated?.replicas ?? 0) > 1;
}

export function trialStep(
  context: ServiceContext,
  tasks: readonly Task[],
  move: BegunMove | undefined,
  rules: Pick<PlacementRules, "mustLeave">,
): Trials {
  const isOwn = move?.serviceID === context.service.id;
  if (!isOwn && !tasks.some(isOnTrial)) return { regular: tasks, onTrial: [] };
  const isNeeded = (task: Task | undefined): task is Task =>
    task !== undefined &&
    isWanted(task) &&
    isServing(task, context.nodes) &&
    !rules.mustLeave(task);
  const replaced: Task[] = [];
  const judged = tasks.map((task): Task => {
    if (!isOnTrial(task)) return task;
    const old = tasks.find(({ id }) => id === task.orchestration?.onTrialFor);
    // The slot needs another task anyway. The usual rules for a replacement apply.
    if (!isNeeded(old)) return withoutTrial(task);
    if (task.id !== move?.successorID) return { ...task, desiredState: "remove" };
    if (task.desiredState === "ready" && !movesStopFirst(context.service))
      return { ...task, desiredState: "running" };
    if (!hasPassed(context, task)) return task;
    if (isPrepared(task) && !servesInAllSlots(tasks, isNeeded)) return task;
    replaced.push(old);
    return withoutTrial(task);
  });
  if (isOwn && !tasks.some(({ id }) => id === move.successorID)) {
    const old = tasks.find(({ id }) => id === move.taskID);
    if (isNeeded(old) && !isDirty(context, old))
      judged.push(successorOf(context, tasks, old, move));
  }
  const all = afterEnding(judged, { kind: "unneeded", tasks: replaced });
  return { regular: all.filter((task) => !isOnTrial(task)), onTrial: all.filter(isOnTrial) };
}

function successorOf(
  context: ServiceContext,
  tasks: readonly Task[],
  old: Task,
  { slot, to, successorID }: BegunMove,
): Task {
  const task = moved(
    context,
    old,
    { slotOrNode: { slot } },
    movesStopFirst(context.service) ? "ready" : "running",
  );
  const notes = { ...task.orchestration, ...portsToAwait(context, tasks), onTrialFor: old.id };
  return { ...task, id: successorID, nodeID: to, orchestration: notes };
}

/** A move must not take a second replica from a service, which could cost its quorum. */
function servesInAllSlots(tasks: readonly Task[], serves: (task: Task) => boolean): boolean {
  const slots = slotsOf(tasks);
  return slots.length > 1 && slots.every(({ wanted }) => wanted.some(serves));
}

/** Whether the successor is prepared for a move with stop-first, or has served for as long as an update would monitor it. */
function hasPassed(context: ServiceContext, task: Task): boolean {
  const { nodes, deadlines } = context;
  const node = nodes.get(task.nodeID ?? "");
  if (node === undefined || nodeStateOf(node).kind !== "ready") return false;
  if (task.desiredState === "ready") return isPrepared(task) && !isDirty(context, task);
  return (
    isServing(task, nodes) &&
    proofOf(context, { tasks: [task], wanted: [task] }).kind === "passed" &&
    deadlines.hasLasted(node.id, REPORT_MS_MAX)
  );
}

function withoutTrial(task: Task): Task {
  const { onTrialFor: _onTrialFor, ...orchestration } = task.orchestration ?? {};
  return { ...task, orchestration };
}
