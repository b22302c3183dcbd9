/**
 * Follows what managers want of a task, as a pure function from state and event to the next state and effects.
 * `step.ts` then decides what happens to the container.
 *
 *     to run ──▶ to stop          Each of the two can become "unassigned", and return from there.
 */

import { targetPortsOf } from "../../../shared/cluster/ports/target-ports.ts";
import { sameValue } from "../../../shared/cluster/same-value.ts";
import { mustStop, type TaskAssignment } from "../../../shared/protocol/assignment.ts";

export interface AssignmentState {
  readonly phase: "to run" | "to stop" | "unassigned";
  /** The last one, also of an unassigned task. */
  readonly assignment: TaskAssignment;
}

export type AssignmentEvent =
  | { readonly kind: "assigned"; readonly assignment: TaskAssignment }
  | { readonly kind: "unassigned" };

export type AssignmentEffect =
  | "abort preparation"
  | "check new ports"
  /** Tells the node's other parts about the task. */
  | "publish"
  /** Inspects the container, and decides the next step. */
  | "inspect"
  /** Decides the next step without an inspection. */
  | "reconsider";

export function assignmentStateOf(assignment: TaskAssignment): AssignmentState {
  return { phase: mustStop(assignment.task.desiredState) ? "to stop" : "to run", assignment };
}

export function assignmentStep(
  before: AssignmentState,
  event: AssignmentEvent,
): { readonly state: AssignmentState; readonly effects: readonly AssignmentEffect[] } {
  if (event.kind === "assigned") {
    const state = assignmentStateOf(withEarlierStop(event.assignment, before.assignment));
    return { state, effects: effectsOf(before, state) };
  }
  const effects = ["abort preparation", "publish", "inspect"] as const;
  return { state: { ...before, phase: "unassigned" }, effects };
}

/** A manager that has just started may not know yet that the task must stop. The task stops all the same. */
function withEarlierStop(next: TaskAssignment, before: TaskAssignment): TaskAssignment {
  const { desiredState } = before.task;
  if (!mustStop(desiredState) || mustStop(next.task.desiredState)) return next;
  return { ...next, task: { ...next.task, desiredState } };
}

function effectsOf(before: AssignmentState, next: AssignmentState): AssignmentEffect[] {
  const [old, task] = [before.assignment.task, next.assignment.task];
  const hasNewPorts = !sameValue(targetPortsOf(task), targetPortsOf(old));
  const hasNewTerms =
    next.phase !== before.phase ||
    task.desiredState !== old.desiredState ||
    next.assignment.isLast !== before.assignment.isLast;
  const effects: AssignmentEffect[] = [];
  if (next.phase === "to stop") effects.push("abort preparation");
  if (hasNewPorts) effects.push("check new ports");
  if (task !== old) effects.push("publish");
  if (hasNewTerms || hasNewPorts) effects.push("inspect");
  else if (!sameValue(task.orchestration?.awaitedPorts, old.orchestration?.awaitedPorts))
    effects.push("reconsider");
  return effects;
}
