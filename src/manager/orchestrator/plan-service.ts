/** Plans the tasks of one service from a snapshot. Each step continues with the previous one's result. */

import { defined } from "../../base/data/defined.ts";
import { LABELS } from "../../shared/cluster/labels/label-table.ts";
import { isJob, type Node, type Service, type Task } from "../../shared/cluster/objects.ts";
import { type CanaryWait, canaryWaitOf } from "../../shared/cluster/services/canary.ts";
import { isWanted } from "../../shared/cluster/tasks/task-lifecycle.ts";
import { weightOf } from "../store/batches.ts";
import { findCluster } from "../store/queries/finders.ts";
import { begunMove } from "../store/queries/rebalancing.ts";
import type { Snapshot } from "../store/store.ts";
import { annotateStep } from "./annotate.ts";
import type { Delays, Moment } from "./delays.ts";
import { jobStep } from "./jobs/jobs.ts";
import { successStep } from "./jobs/run-success.ts";
import { scheduleStep } from "./jobs/scheduled-runs.ts";
import { failoverStep } from "./placement/failover.ts";
import { freezeStep } from "./placement/frozen-volumes.ts";
import { coverStep, globalRules, isOpen } from "./placement/global.ts";
import { withVolumes } from "./placement/lost-volumes.ts";
import { replicatedRules, scaleStep } from "./placement/replicated.ts";
import { trialStep } from "./placement/trial.ts";
import { guardStep } from "./placement/volume-guard.ts";
import { promoteStep, restartStep } from "./restart.ts";
import { Deadlines, type PlacementRules, type ServiceContext } from "./service-context.ts";
import { isRunning, type Slot, slotKeyOf } from "./slots.ts";
import { deferStep, discardStep, mustWait } from "./start-order/deferral.ts";
import { canaryStep, isCanary, releaseStep, stableService } from "./updates/canary-step.ts";
import { retireStep } from "./updates/retire.ts";
import { isDirty } from "./updates/unavailable-tasks.ts";
import { type UpdatePlan, updateStep } from "./updates/update.ts";

export interface ServicePlan {
  /** Changed and new tasks. */
  readonly tasks: readonly Task[];
  /** The service, if its update or its schedule has progressed. */
  readonly service?: Service;
  /** When to plan again without an event, by the monotonic clock. */
  readonly nextMs?: number;
}

export interface PlanServiceInit {
  readonly serviceID: string;
  readonly nodes: ReadonlyMap<string, Node>;
  readonly moment: Moment;
  readonly delays: Delays;
  readonly nextVersion: number;
}

export function planService(snapshot: Snapshot, init: PlanServiceInit): ServicePlan {
  const before = snapshot.tasksOfService(init.serviceID);
  const service = snapshot.get("service", init.serviceID);
  const hold = LABELS.hold.of(service?.spec.labels);
  const isPrepared = hold === "prepared";
  if (service === undefined || hold === "true" || (isPrepared && isJob(service.spec))) {
    return { tasks: removed(before) };
  }
  const { nodes, nextVersion } = init;
  const deadlines = new Deadlines(init.moment, init.delays);
  const tasksOfNode = (nodeID: string) => snapshot.tasksOfNode(nodeID);
  const context: ServiceContext = {
    snapshot,
    service,
    nodes,
    tasksOfNode,
    deadlines,
    nextVersion,
    mustWait: mustWait(snapshot, service, deadlines),
  };
  if (isJob(service.spec)) return planJob(snapshot, context, before);
  const wait = canaryWaitOf(service);
  const plan =
    wait === undefined
      ? planTasks(snapshot, context, releaseStep(context, before))
      : planWithCanary(snapshot, context, before, wait);
  return planOf(snapshot, context, before, plan);
}

function planTasks(
  snapshot: Snapshot,
  context: ServiceContext,
  before: readonly Task[],
  { isUpdated } = { isUpdated: true },
): UpdatePlan {
  const { service } = context;
  const isGlobal = service.spec.mode.global !== undefined;
  const annotated = annotateStep(context, discardStep(context, before));
  // Starts new tasks first, since leaving ones may have to wait for them.
  const covered = isGlobal ? coverStep(context, annotated) : annotated;
  const rules = rulesOf(snapshot, context, covered);
  const { regular, onTrial } = trialStep(context, covered, begunMove(findCluster(snapshot)), rules);
  const waited = isGlobal
    ? regular
    : failoverStep(context, freezeStep(context, snapshot, regular), rules);
  const restarted = restartStep(context, waited, rules);
  const counted = isGlobal ? restarted : scaleStep(context, restarted);
  const retired = retireStep(context, snapshot, counted, rules);
  const updated = isUpdated
    ? updateStep(context, retired, isGlobal ? isOnOpenNode(context) : () => true)
    : { tasks: retired, service };
  const promoted =
    LABELS.hold.of(service.spec.labels) === "prepared"
      ? heldBack(context, updated.tasks)
      : promoteStep(context, updated.tasks, rules);
  const tasks = onTrial.length === 0 ? promoted : [...promoted, ...onTrial];
  return { tasks, service: updated.service };
}

function planWithCanary(
  snapshot: Snapshot,
  context: ServiceContext,
  before: readonly Task[],
  wait: CanaryWait,
): UpdatePlan {
  const asStable = { ...context, service: stableService(context.service, wait) };
  const others = before.filter((task) => !isCanary(task));
  const { tasks: stable } = planTasks(snapshot, asStable, others, { isUpdated: false });
  const annotated = annotateStep(context, before.filter(isCanary));
  const rules = rulesOf(snapshot, context, []);
  const canaries = failoverStep(context, annotated, rules);
  return canaryStep(context, { wait, stable, canaries, rules });
}

function rulesOf(
  snapshot: Snapshot,
  context: ServiceContext,
  tasks: readonly Task[],
): PlacementRules {
  const isGlobal = context.service.spec.mode.global !== undefined;
  return withVolumes(
    context,
    snapshot,
    isGlobal ? globalRules(context, tasks) : replicatedRules(context),
  );
}

function planJob(
  snapshot: Snapshot,
  context: ServiceContext,
  before: readonly Task[],
): ServicePlan {
  const annotated = annotateStep(context, before);
  const tasks = jobStep(context, annotated);
  const service = successStep(context, before, scheduleStep(context, tasks));
  return planOf(snapshot, context, before, { tasks, service });
}

function planOf(
  snapshot: Snapshot,
  context: ServiceContext,
  before: readonly Task[],
  { tasks, service }: UpdatePlan,
): ServicePlan {
  const changed = changesBetween(before, deferStep(context, before, tasks));
  const guarded = guardStep(context, snapshot, changed);
  const { nextMs } = context.deadlines;
  return {
    tasks: guarded,
    ...(service === context.service ? {} : { service }),
    ...defined({ nextMs }),
  };
}

function isOnOpenNode(context: ServiceContext): (slot: Slot) => boolean {
  return ({ slotOrNode }) =>
    "nodeID" in slotOrNode && isOpen(context, context.nodes.get(slotOrNode.nodeID));
}

/**
 * Splits changes into parts of at most this weight, or one slot. The changes of one slot stay together, since the next plan
 * starts from what is written.
 */
export function inWholeSlots(tasks: readonly Task[], room: number): readonly (readonly Task[])[] {
  if (tasks.length === 0) return [];
  if (tasks.length <= room && weightOf(tasks) <= room) return [tasks];
  const parts: Task[][] = [];
  let left = 0;
  for (const slot of Map.groupBy(tasks, slotKeyOf).values()) {
    const weight = weightOf(slot);
    if (weight > left) {
      parts.push([]);
      left = room;
    }
    parts.at(-1)?.push(...slot);
    left -= weight;
  }
  return parts;
}

/** The tasks of a service that is gone or held. */
function removed(tasks: readonly Task[]): readonly Task[] {
  return tasks
    .filter((task) => task.desiredState !== "remove")
    .map((task) => ({ ...task, desiredState: "remove" }));
}

/** Prepares new tasks without starting them. Tasks of an earlier spec need not wait for their replacements. */
function heldBack(context: ServiceContext, tasks: readonly Task[]): readonly Task[] {
  return tasks.map((task) => {
    if (!isWanted(task) || isRunning(task)) return task;
    if (isDirty(context, task)) return { ...task, desiredState: "shutdown" };
    const isNew = task.version.index === 0;
    return isNew && task.desiredState === "running" ? { ...task, desiredState: "ready" } : task;
  });
}

function changesBetween(before: readonly Task[], after: readonly Task[]): readonly Task[] {
  if (after === before) return [];
  const known = new Map(before.map((task) => [task.id, task]));
  return after.filter((task) => {
    const old = known.get(task.id);
    // A later step has cancelled this new task.
    return old === undefined ? isWanted(task) : old !== task;
  });
}
