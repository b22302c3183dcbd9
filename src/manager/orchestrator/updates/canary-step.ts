/**
 * The part of an update before `weft promote`. One task of the new version runs beside a slot's old task. The other
 * steps of a plan do not see it, and plan the service as if it still had its stable version.
 */

import { command } from "../../../base/text/shell-command.ts";
import { presenceIn } from "../../../shared/cluster/nodes/node-state.ts";
import type { Service, Task } from "../../../shared/cluster/objects.ts";
import {
  type CanaryWait,
  canaryPercentOf,
  canaryWaitOf,
} from "../../../shared/cluster/services/canary.ts";
import { configOf } from "../../../shared/cluster/services/update-config.ts";
import { isServing, isWanted, phaseOf } from "../../../shared/cluster/tasks/task-lifecycle.ts";
import { awaitsNodeIn } from "../placement/failover.ts";
import { takesGlobalTask } from "../placement/global.ts";
import {
  isDirty,
  isHeldPrepared,
  type PlacementRules,
  type Planned,
  type ServiceContext,
  type SlotOrNode,
} from "../service-context.ts";
import { newTask, restarted } from "../slots/new-tasks.ts";
import { isRestartDelayOver, shouldRestart } from "../slots/restart-policy.ts";
import { byAge, changedTasks, isCanary, type Slot, slotsOf, stopped } from "../slots/slots.ts";
import { hasFailed } from "../slots/task-end.ts";
import { isOverdue, portsToAwait } from "./awaited-ports.ts";
import { proofOf } from "./proof.ts";
import { afterFailure, begun, pausedFor, resumed } from "./update-status.ts";

/**
 * Ends the tasks' role as canaries. After the wait a canary becomes the update's first replacement. After a rollback it
 * stops.
 */
export function releaseStep(context: ServiceContext, tasks: readonly Task[]): readonly Task[] {
  return changedTasks(tasks, (task): Task => {
    if (!isCanary(task) || !isWanted(task)) return task;
    if (isDirty(context, task)) return stopped(task);
    const { canaryPercent: _canaryPercent, ...orchestration } = task.orchestration ?? {};
    return { ...task, orchestration: { ...orchestration, origin: "update" } };
  });
}

export interface CanaryInit {
  readonly wait: CanaryWait;
  /** The tasks of the stable version, as planned. */
  readonly stable: readonly Task[];
  /** The canaries, the ended ones included. */
  readonly canaries: readonly Task[];
  readonly rules: PlacementRules;
}

/** Keeps one canary running, and fails the update with it. */
export function canaryStep(stored: ServiceContext, init: CanaryInit): Planned {
  const { stable, wait, canaries: known } = init;
  const context = { ...stored, service: resumed(stored.service, known) };
  const service = judged(context, known);
  const isGoing = canaryWaitOf(service) !== undefined && !hasCanaryFailed(service);
  const kept = known.map((task) =>
    !isWanted(task) || (isGoing && mayContinue(context, task, init.rules)) ? task : stopped(task),
  );
  const next = isGoing && !kept.some(isWanted) ? nextCanary(context, stable, known) : undefined;
  const canaries = (next === undefined ? kept : [...kept, next]).map((task) =>
    isWanted(task) ? withShare(started(context, task), wait.percent) : task,
  );
  return {
    tasks: [...stable, ...canaries],
    service: isGoing ? withMessage(context, wait, canaries) : service,
  };
}

/**
 * The service after the judgement of its canary. A canary is monitored for as long as it waits. It is the only new task,
 * so one failure has the ratio 1.
 */
function judged(context: ServiceContext, canaries: readonly Task[]): Service {
  const { service } = context;
  const { failureAction, maxFailureRatio = 0 } = configOf(service);
  const isTolerated = failureAction === "continue" || maxFailureRatio >= 1;
  if (isTolerated || hasCanaryFailed(service)) return service;
  const failed = canaries.find(
    (task) => isWanted(task) && !isDirty(context, task) && hasFailedEarly(context, task),
  );
  return failed === undefined ? service : afterFailure(context, begun(context), failed);
}

/**
 * Whether a canary's failure has paused the update. A pause for a canary that does not listen is no failure, so that
 * canary continues.
 */
function hasCanaryFailed({ updateStatus }: Service): boolean {
  return updateStatus?.state === "paused" && updateStatus.awaitedTask === undefined;
}

function hasFailedEarly(context: ServiceContext, task: Task): boolean {
  return proofOf(context, { tasks: [task], wanted: [task] }).kind === "failed";
}

/** Whether the canary may keep running. A canary needs no handover, because the stable tasks take its share. */
function mayContinue(context: ServiceContext, task: Task, { mustLeave }: PlacementRules): boolean {
  if (!hasTasks(context.service) || isDirty(context, task) || mustLeave(task)) return false;
  if (phaseOf(task) === "exited") return !isRestartDelayOver(context, task);
  return presenceIn(context.nodes, task) !== "absent" || awaitsNodeIn(context, task);
}

function hasTasks(service: Service): boolean {
  return service.spec.mode.replicated?.replicas !== 0 && !isHeldPrepared(service);
}

/** The canary to start, if one is needed. `known` are the canaries before this plan has stopped any. */
function nextCanary(
  context: ServiceContext,
  stable: readonly Task[],
  known: readonly Task[],
): Task | undefined {
  if (!hasTasks(context.service)) return undefined;
  const last = known.toSorted(byAge).at(-1);
  const isOwn = last !== undefined && !isDirty(context, last);
  if (context.awaitsDependencies && !isOwn) return undefined;
  const slotOrNode = slotFor(context, stable);
  if (slotOrNode === undefined) return undefined;
  const awaited = portsToAwait(context, stable);
  const hasJustFailed = isOwn && phaseOf(last) === "exited" && hasFailedEarly(context, last);
  const isSameAttempt = last?.specVersion.index === context.service.specVersion.index;
  if (isSameAttempt && (hasJustFailed || hasFailed(last)) && !shouldRestart(last)) return undefined;
  if (hasJustFailed) return restarted(context, last, { slotOrNode });
  return newTask(
    context,
    slotOrNode,
    { kind: "turn" },
    { desiredState: "running", orchestration: awaited },
  );
}

/** The first slot whose task serves and is out of date. A global service may get a canary on a node that is new to it. */
function slotFor(context: ServiceContext, stable: readonly Task[]): SlotOrNode | undefined {
  const { nodes, service } = context;
  const slots = slotsOf(stable).filter(({ slotOrNode, tasks }) =>
    "nodeID" in slotOrNode
      ? takesGlobalTask(context, nodes.get(slotOrNode.nodeID))
      : !tasks.some((task) => awaitsNodeIn(context, task)),
  );
  const isNext = ({ wanted }: Slot) =>
    wanted.some((task) => isServing(task, nodes) && isDirty(context, task));
  const slot = slots.find(isNext) ?? slots[0];
  if (slot !== undefined || service.spec.mode.global === undefined) return slot?.slotOrNode;
  const node = [...nodes.values()].find((each) => takesGlobalTask(context, each));
  return node && { nodeID: node.id };
}

function started(context: ServiceContext, task: Task): Task {
  const isDue = task.desiredState === "ready" && isRestartDelayOver(context, task);
  return isDue ? { ...task, desiredState: "running" } : task;
}

function withShare(task: Task, canaryPercent: number): Task {
  if (canaryPercentOf(task) === canaryPercent) return task;
  return { ...task, orchestration: { ...task.orchestration, canaryPercent } };
}

function withMessage(
  { service, nodes, deadlines }: ServiceContext,
  { percent }: CanaryWait,
  canaries: readonly Task[],
): Service {
  const { spec, updateStatus } = service;
  const overdue = canaries.find(isOverdue);
  if (overdue !== undefined)
    return updateStatus?.awaitedTask === overdue.id ? service : pausedFor(service, overdue);
  const message = canaries.some((task) => isWanted(task) && isServing(task, nodes))
    ? `the canary gets ${percent}% of new connections: continue with ${command("weft", "promote", spec.name)}, or go back with ${command("docker", "service", "rollback", spec.name)}`
    : "update in progress: waiting for the canary to run";
  if (updateStatus?.message === message) return service;
  const startedAt = updateStatus?.startedAt ?? deadlines.now;
  return { ...service, updateStatus: { state: "updating", startedAt, message } };
}
