/** Reads the state of a slot whose task has ended, or may not stay on its node. */

import { nodeStateOf, presenceIn, presenceOf } from "../../../shared/cluster/nodes/node-state.ts";
import { isJob, isTerminal, type Task, type TaskState } from "../../../shared/cluster/objects.ts";
import { isOneShot } from "../../../shared/cluster/services/one-shot.ts";
import { isSameTemplate } from "../../../shared/cluster/tasks/task-dirty.ts";
import { isHealthy, isWanted, phaseOf } from "../../../shared/cluster/tasks/task-lifecycle.ts";
import { awaitsOtherReplica, handoverOf } from "../placement/drain-handover.ts";
import { isDirty, type ServiceContext, type SlotContext } from "../service-context.ts";
import { nextVersionOf } from "../updates/next-version.ts";
import { takesSlotSoon } from "../updates/takeover.ts";
import { isRestartDelayOver, restartPolicyOf, shouldRestart } from "./restart-policy.ts";
import type { SlotState } from "./slot-state.ts";
import { isCompleteJob, isStored, type Slot } from "./slots.ts";

export function departureIn(context: SlotContext, slot: Slot): SlotState | undefined {
  let state: SlotState | undefined;
  // The newest task is followed first, because its successor may make those of the older tasks needless.
  for (const task of slot.wanted) {
    const found =
      isStored(task) && !isCompleteJob(task) ? departureOf(context, slot, task) : undefined;
    if (found?.kind === "unneeded") return found;
    state = found ?? state;
  }
  return state;
}

function departureOf(context: SlotContext, slot: Slot, task: Task): SlotState | undefined {
  const { rules, nodes } = context;
  if (rules.mustLeave(task)) return leavingOf(context, slot, task);
  // A task that ended on an absent node is replaced when the node returns.
  if (
    phaseOf(task) !== "exited" ||
    presenceIn(nodes, task) === "absent" ||
    !isRestartDelayOver(context, task)
  )
    return undefined;
  const continues = (other: Task) =>
    phaseOf(other) !== "exited" && presenceIn(nodes, other) !== "absent" && !rules.mustLeave(other);
  if (!rules.mayReplace(task) || substitutesFor(context, slot, task).some(continues))
    return unneeded(task);
  if (hasEndedWithNode(task)) return { kind: "rebooted", task };
  return shouldRestart(task) ? { kind: "exited", task } : unneeded(task);
}

function leavingOf(context: SlotContext, slot: Slot, task: Task): SlotState | undefined {
  const { rules, nodes } = context;
  if (awaitsOtherReplica(context, task)) return undefined;
  if (!rules.mayReplace(task))
    return phaseOf(task) === "exited" ? unneeded(task) : { kind: "closed", task };
  if (restartPolicyOf(task).condition === "none")
    return mayEndThere(context, task) ? undefined : unneeded(task);
  if (task.status.state === "complete" && isOneShot(task)) return unneeded(task);
  const end = presenceIn(nodes, task) === "absent" ? endOfReplacement(slot) : undefined;
  if (end !== undefined) return end === "complete" ? unneeded(task) : undefined;
  const handover = handoverOf(context, task, substitutesFor(context, slot, task));
  if (handover === "wait") return undefined;
  return handover === "stop"
    ? unneeded(task)
    : { kind: handover === "start first" ? "leaving" : "evicted", task };
}

/**
 * The slot's tasks that are as good as a successor of this one, and the task itself. A task of a newer version is not
 * among them until it is about to take the slot, because it may never run.
 */
function substitutesFor(context: SlotContext, slot: Slot, task: Task): readonly Task[] {
  if (slot.wanted.length === 1) return slot.wanted;
  const next = nextVersionOf(context, { kind: "successor", predecessor: task }).specVersion.index;
  return slot.wanted.filter((other) => {
    // After a change of the constraints, the task may still be up to date while its pending successor is not.
    if (other.specVersion.index === task.specVersion.index)
      return isDirty(context, task) || !isDirty(context, other);
    if (next === context.service.specVersion.index) return !isDirty(context, other);
    if (!isDirty(context, other)) return takesSlotSoon(context, slot, other);
    // A write that changes no task still raises the revision.
    return (
      other.specVersion.index <= next || isSameTemplate(other.spec, task.spec) || isHealthy(other)
    );
  });
}

function unneeded(task: Task): SlotState {
  return { kind: "unneeded", tasks: [task] };
}

/**
 * Whether the task ended because its host was away. It then starts again at once, and that does not count as an
 * attempt. A one-shot task that is complete has done its work meanwhile.
 */
function hasEndedWithNode(task: Task): boolean {
  if (task.status.state === "complete" && isOneShot(task)) return false;
  return task.orchestration?.wasAway === true && restartPolicyOf(task).condition !== "none";
}

/**
 * The task has no successor, so stopping it gains nothing. It continues after a partition, and a job finishes on a
 * drained node, as in Docker.
 */
function mayEndThere({ nodes, service }: ServiceContext, task: Task): boolean {
  const node = nodes.get(task.nodeID ?? "");
  if (phaseOf(task) === "exited" || node === undefined) return false;
  switch (presenceOf(task, node)) {
    case "present":
      return isJob(service.spec) || nodeStateOf(node).kind === "Engine away";
    case "absent":
      return true;
    case "orphaned":
      return false;
  }
}

/** How the last replacement of a task on an absent node has ended. Undefined while one runs or is about to. */
function endOfReplacement({ tasks }: Slot): TaskState | undefined {
  const last = tasks.at(-1);
  if (last === undefined || isWanted(last) || shouldRestart(last)) return undefined;
  const { state } = last.status;
  return isTerminal(state) && state !== "shutdown" ? state : undefined;
}

/** Finds waiting and stopped successors of a one-shot task that has completed on its absent node. The slot then ends with that task. */
export function repetitionIn(context: ServiceContext, { tasks }: Slot): SlotState | undefined {
  const at = tasks.findLastIndex((task) => !isIdleSuccessor(task));
  const last = tasks[at];
  // A new task has no ports yet, so only its predecessor shows whether it is a server.
  if (at === tasks.length - 1 || last?.status.state !== "complete" || !isOneShot(last))
    return undefined;
  const isDone = last.jobIteration !== undefined || !isDirty(context, last);
  return isDone ? { kind: "repeating", tasks: tasks.slice(at + 1) } : undefined;
}

function isIdleSuccessor(task: Task): boolean {
  const { desiredState, status, orchestration } = task;
  if (orchestration?.origin !== "move" || status.state === "complete") return false;
  return desiredState !== "running" && isOneShot(task);
}
