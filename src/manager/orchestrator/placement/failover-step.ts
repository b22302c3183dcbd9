/** Records each task's home and its wait for an absent node, and decides what happens when that node returns. */

import { defined } from "../../../base/data/defined.ts";
import { RETURNED_MS_MAX } from "../../../shared/cluster/nodes/failure-times.ts";
import { presenceIn, presenceOf } from "../../../shared/cluster/nodes/node-state.ts";
import type { Orchestration, Task } from "../../../shared/cluster/objects.ts";
import { isOneShot } from "../../../shared/cluster/services/one-shot.ts";
import {
  awaitsNode,
  failoverMsOf,
  holdsSharedFiles,
  isJobOutcomeUnknown,
  makesHome,
  mayReclaimSlot,
  outlastsSuspicion,
} from "../../../shared/cluster/tasks/failover.ts";
import {
  isHealthy,
  isInPhase,
  isPrepared,
  isWanted,
  phaseOf,
} from "../../../shared/cluster/tasks/task-lifecycle.ts";
import { isBoundPath } from "../../../shared/cluster/volumes/copy-records.ts";
import {
  followedVolumesOf,
  writesOnlySharesOn,
} from "../../../shared/cluster/volumes/local-volumes.ts";
import { hasClaimOn } from "../../local-volumes/volume-claims.ts";
import type { PlacementRules, ServiceContext } from "../service-context.ts";
import { moved } from "../slots/new-tasks.ts";
import { afterEnding } from "../slots/slot-state.ts";
import { changedTasks, isStored, type Slot, slotsOf } from "../slots/slots.ts";
import { absenceText } from "./absence-text.ts";
import { atHomeOf, nodeOf, noted } from "./failover.ts";

/** Gives up tasks whose wait is over, and stops the replacements of tasks that have returned with their data. */
export function failoverStep(
  context: ServiceContext,
  tasks: readonly Task[],
  { mustLeave }: Pick<PlacementRules, "mustLeave">,
): readonly Task[] {
  const isBack = (task: Task) =>
    mayReclaimSlot(task, nodeOf(context, task)) &&
    presenceIn(context.nodes, task) !== "absent" &&
    !mustLeave(withoutNote(task, "isGivenUp"));
  const returns = slotsOf(tasks).flatMap((slot) => {
    const original = slot.wanted.length > 1 ? slot.wanted.find(isBack) : undefined;
    return original === undefined ? [] : returnOf(context, slot, original, { mustLeave });
  });
  const left = afterEnding(tasks, {
    kind: "reclaimed",
    tasks: returns.flatMap(({ ended }) => ended),
  });
  const waiting = new Set(returns.flatMap((each) => each.waiting ?? []));
  const known = changedTasks(left, (task) =>
    waiting.has(task)
      ? task
      : noteWait(context, noteHome(context, noteSharedStorage(context, task))),
  );
  const added = [...waiting].filter((task) => !isStored(task));
  return added.length === 0 ? known : known.concat(added);
}

interface Return {
  readonly ended: readonly Task[];
  /** A task on the returned node that stays given up, because its container may not exist. */
  readonly waiting?: Task;
}

/** A host may boot without the source of a bind mount. So a started replacement stops only for a container that exists. */
function returnOf(
  context: ServiceContext,
  slot: Slot,
  task: Task,
  { mustLeave }: Pick<PlacementRules, "mustLeave">,
): Return {
  const { nodeID = "", status, orchestration } = task;
  const reclaimed = { ended: slot.wanted.filter((other) => other !== task) };
  const undecided = { ended: [], waiting: task };
  const runsElsewhere = (other: Task) =>
    other.nodeID !== nodeID &&
    (isHealthy(other) || other.status.state === "starting") &&
    !mustLeave(other);
  const isDone = status.state === "complete" && isOneShot(task);
  if (hasFixedHome(task) || isDone || !slot.wanted.some(runsElsewhere)) return reclaimed;
  if (status.state === "running")
    return context.deadlines.hasLasted(nodeID, RETURNED_MS_MAX) ? reclaimed : undecided;
  // The Engine checks the mounts when it creates a container, so one from before the absence proves nothing.
  if (orchestration?.wasAway === true) {
    const successor = atHomeOf(task, moved(context, task, slot, "ready"));
    return { ended: [task], waiting: noted(successor, { isGivenUp: true }) };
  }
  if (phaseOf(task) === "exited") return { ended: [task] };
  return isPrepared(task) ? reclaimed : undecided;
}

/** Whether the task's node stays its home even if it rejects the task. A bind mount may be storage that all hosts share. */
function hasFixedHome(task: Task): boolean {
  return (
    followedVolumesOf(task).some(({ name, isWritten }) => isWritten && !isBoundPath(name)) ||
    !Number.isFinite(failoverMsOf(task))
  );
}

/** The note stays if the node loses the mount, so the slot then leaves that node. */
function noteSharedStorage(context: ServiceContext, task: Task): Task {
  if (task.slot === undefined || task.orchestration?.isOnSharedStorage === true) return task;
  const node = nodeOf(context, task);
  if (node === undefined || !isWanted(task) || !writesOnlySharesOn(node, task)) return task;
  const shared = noted(task, { isOnSharedStorage: true });
  return makesHome(shared) ? shared : withoutNote(shared, "isAtHome");
}

function noteHome(context: ServiceContext, task: Task): Task {
  if (task.status.state === "rejected" && !hasFixedHome(task)) return withoutNote(task, "isAtHome");
  if (task.slot === undefined || task.orchestration?.isAtHome === true) return task;
  const node = nodeOf(context, task);
  const hasHome =
    task.status.state === "running"
      ? makesHome(task)
      : isWanted(task) && node !== undefined && hasClaimOn(node, task);
  return hasHome ? noted(task, { isAtHome: true }) : task;
}

function noteWait({ snapshot, nodes, deadlines }: ServiceContext, task: Task): Task {
  const { slot, nodeID, desiredState, orchestration } = task;
  if (slot === undefined || nodeID === undefined || phaseOf(task) === "history") return task;
  const node = nodes.get(nodeID);
  if (node === undefined || presenceOf(task, node) !== "absent") {
    const back = withoutNote(task, "isGivenUp");
    return isWanted(task) ? withoutNote(back, "absence") : back;
  }
  if (orchestration?.isGivenUp === true) return task;
  // A task without an order to run has not started, so another one doubles nothing.
  const isUnused = desiredState === "ready" && orchestration?.isAtHome !== true;
  const isWaitOver =
    isUnused ||
    !awaitsNode(task, node) ||
    (!isJobOutcomeUnknown(task, node) &&
      !holdsSharedFiles(task, node) &&
      !outlastsSuspicion(task, node) &&
      deadlines.hasLasted(nodeID, failoverMsOf(task, node)));
  if (!isWaitOver) return task;
  const mayRun = desiredState === "running" && isInPhase(task, "starting", "running");
  const absence = mayRun ? absenceText(snapshot, task, node) : undefined;
  return noted(task, { isGivenUp: true, ...defined({ absence }) });
}

function withoutNote(task: Task, note: keyof Orchestration): Task {
  if (task.orchestration?.[note] === undefined) return task;
  const { [note]: _note, ...orchestration } = task.orchestration;
  return { ...task, orchestration };
}
