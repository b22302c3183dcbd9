/** Makes new tasks. Each one gets its version from `nextVersionOf`. */

import { defined, present } from "../../../base/data/defined.ts";
import { newID } from "../../../base/ids.ts";
import {
  isTaskStateAtLeast,
  isUnfinished,
  type Orchestration,
  type Task,
} from "../../../shared/cluster/objects.ts";
import { releaseDefaultsOf } from "../../../shared/cluster/services/update-config.ts";
import { isSameTemplate } from "../../../shared/cluster/tasks/task-dirty.ts";
import { clientsAwaitSuccessor } from "../../../shared/cluster/tasks/task-lifecycle.ts";
import type { ServiceContext, SlotOrNode } from "../service-context.ts";
import { keptPorts } from "../updates/awaited-ports.ts";
import { nextVersionOf, type Occasion } from "../updates/next-version.ts";
import { countsAfter, dueMsOf, keptCounts } from "./restart-counts.ts";
import { isRestartDelayOver, restartDelayMsOf, restartPolicyOf } from "./restart-policy.ts";
import type { Slot } from "./slots.ts";

interface NewTaskInit {
  readonly desiredState: "ready" | "running";
  readonly orchestration?: Orchestration;
}

export function newTask(
  context: ServiceContext,
  slotOrNode: SlotOrNode,
  occasion: Occasion,
  init: NewTaskInit,
): Task {
  const { service, deadlines, nextRevision } = context;
  const { updateStatus } = service;
  return {
    id: newID(),
    version: { index: 0 },
    createdAt: deadlines.now,
    updatedAt: deadlines.now,
    serviceID: service.id,
    madeAt: nextRevision,
    ...slotOrNode,
    ...defined({ jobIteration: service.jobStatus?.jobIteration }),
    ...nextVersionOf(context, occasion),
    ...present({ isOfRelease: releaseDefaultsOf(service) !== undefined }),
    ...present({ isUndo: isUnfinished(updateStatus) && updateStatus?.failure !== undefined }),
    serviceAnnotations: { name: service.spec.name, labels: service.spec.labels },
    status: { timestamp: deadlines.now, state: "new", message: "created" },
    networksAttachments: [],
    ...init,
  };
}

/** The task for a slot without one. */
export function firstTask(context: ServiceContext, slotOrNode: SlotOrNode): Task {
  return newTask(context, slotOrNode, { kind: "vacancy", slotOrNode }, { desiredState: "ready" });
}

/**
 * The successor of an ended task. Its delay begins now, and the attempt is recorded if attempts are limited. An
 * interruption is no attempt.
 */
export function restarted(
  context: ServiceContext,
  predecessor: Task,
  { slotOrNode }: Pick<Slot, "slotOrNode">,
): Task {
  const { now, nowMs } = context.deadlines;
  const task = newTask(
    context,
    slotOrNode,
    { kind: "successor", predecessor },
    { desiredState: "ready" },
  );
  // Another version has not failed, so it needs no delay.
  if (isUnfinished(context.service.updateStatus) && !isSameTemplate(task.spec, predecessor.spec))
    return {
      ...task,
      orchestration: { origin: "update", isExcused: true, ...keptPorts(predecessor) },
    };
  const { maxAttempts = 0 } = restartPolicyOf(task);
  const earlier = keptCounts(predecessor, task).restarts ?? [];
  const attempts = predecessor.status.interrupted === true ? earlier : [...earlier, now];
  const orchestration: Orchestration = {
    origin: "restart",
    notBefore: new Date(nowMs + restartDelayMsOf(predecessor)).toISOString(),
    ...countsAfter(predecessor, task, nowMs),
    ...keptPorts(predecessor),
    // More recorded attempts would not change the result.
    ...defined({ restarts: maxAttempts > 0 ? attempts.slice(-maxAttempts) : undefined }),
    ...present({ isAwaited: clientsAwaitSuccessor(predecessor) }),
  };
  return { ...task, orchestration };
}

/**
 * Whether clients wait for the task's successor. They continue to wait if the task that they wait for moves before it has
 * run.
 */
function isAwaitedAfter(task: Task): boolean {
  const hasRun = isTaskStateAtLeast(task.status.state, "running");
  return hasRun ? clientsAwaitSuccessor(task) : task.orchestration?.isAwaited === true;
}

/** The successor of a task that has to leave its node. This does not count as an attempt. */
export function moved(
  context: ServiceContext,
  predecessor: Task,
  { slotOrNode }: Pick<Slot, "slotOrNode">,
  desiredState: "ready" | "running",
): Task {
  const task = newTask(context, slotOrNode, { kind: "successor", predecessor }, { desiredState });
  // An incomplete delay starts again, since the clock may have changed and the rest is unknown.
  const delayMs = dueMsOf(predecessor) - Date.parse(predecessor.createdAt);
  const notBefore = isRestartDelayOver(context, predecessor)
    ? undefined
    : new Date(context.deadlines.nowMs + delayMs).toISOString();
  const orchestration: Orchestration = {
    origin: "move",
    ...keptCounts(predecessor, task),
    ...keptPorts(predecessor),
    ...defined({ notBefore }),
    ...present({ isAwaited: isAwaitedAfter(predecessor) }),
  };
  return { ...task, orchestration };
}
