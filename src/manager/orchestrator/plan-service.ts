/** Plans the tasks of one service from a snapshot. The README of this folder describes the stages of a plan. */

import { defined } from "../../base/data/defined.ts";
import { atOnce, type InParts } from "../../base/in-parts.ts";
import { isJob, type Node, type Service, type Task } from "../../shared/cluster/objects.ts";
import { canaryWaitOf } from "../../shared/cluster/services/canary.ts";
import { isHeldWithoutTasks } from "../../shared/cluster/services/hold.ts";
import { hasEnded, isWanted } from "../../shared/cluster/tasks/task-lifecycle.ts";
import { weightOf } from "../store/batches.ts";
import { findCluster } from "../store/queries/finders.ts";
import { begunMove } from "../store/queries/rebalancing.ts";
import { restoreHolding } from "../store/records/snapshot-records.ts";
import type { Snapshot } from "../store/store.ts";
import { Deadlines, Delays, type Moment } from "./delays.ts";
import { jobStep } from "./jobs/jobs.ts";
import { successStep } from "./jobs/run-success.ts";
import { scheduleStep } from "./jobs/scheduled-runs.ts";
import { databaseStep } from "./placement/databases.ts";
import { failoverStep } from "./placement/failover-step.ts";
import { globalRules, slotsOnNodes } from "./placement/global.ts";
import { withVolumes } from "./placement/lost-volumes.ts";
import { atEarlierHomes, replicatedRules, slotsOfReplicas } from "./placement/replicated.ts";
import { type Trials, trialStep } from "./placement/trial.ts";
import { sharingStep } from "./placement/twins.ts";
import { guardStep } from "./placement/volume-guard.ts";
import {
  NEW_TASKS_MAX,
  type PlacementRules,
  type Planned,
  type ServiceContext,
  type SlotOrNode,
} from "./service-context.ts";
import { firstTask } from "./slots/new-tasks.ts";
import { planSlots } from "./slots/plan-slots.ts";
import { limitsOf } from "./slots/service-limits.ts";
import { endedAs } from "./slots/slot-state.ts";
import { isCanary, isStored, slotKeyOf, slotsOf } from "./slots/slots.ts";
import { withNotes } from "./slots/task-notes.ts";
import { awaitsDependencies, deferStep, discardStep } from "./start-order/deferral.ts";
import { canaryStep, releaseStep } from "./updates/canary-step.ts";
import { stableService } from "./updates/next-version.ts";
import { inOrderOfTurns, postponesVacancies } from "./updates/pace.ts";
import { judgeUpdate } from "./updates/update-status.ts";

export interface ServicePlan {
  /** Changed and new tasks. */
  readonly tasks: readonly Task[];
  /** The service, if the plan has changed it. */
  readonly service?: Service;
  /** When to plan again without an event, by the monotonic clock. */
  readonly nextMs?: number;
}

export interface PlanServiceInit {
  readonly serviceID: string;
  readonly nodes: ReadonlyMap<string, Node>;
  readonly moment: Moment;
  readonly delays: Delays;
  readonly nextRevision: number;
}

export function planService(snapshot: Snapshot, init: PlanServiceInit): ServicePlan {
  return atOnce(planSteps(snapshot, init));
}

/** The same with a pause after each stage, so that a caller can do other work meanwhile. */
export function* planSteps(snapshot: Snapshot, init: PlanServiceInit): InParts<ServicePlan> {
  const before = snapshot.tasksOfService(init.serviceID);
  const stored = snapshot.get("service", init.serviceID);
  if (stored === undefined || isHeldWithoutTasks(stored.spec)) return { tasks: removed(before) };
  // A job keeps its ended tasks, or it would run again on the restored files.
  if (restoreHolding(snapshot, stored) !== undefined)
    return { tasks: removed(before.filter((task) => !isJob(stored.spec) || !hasEnded(task))) };
  const service = databaseStep(snapshot, stored);
  const deadlines = new Deadlines(init.moment, init.delays);
  const context: ServiceContext = {
    snapshot,
    service,
    nodes: init.nodes,
    tasksOfNode: (nodeID) => snapshot.tasksOfNode(nodeID),
    deadlines,
    nextRevision: init.nextRevision,
    awaitsDependencies: awaitsDependencies(snapshot, service, deadlines),
  };
  const plan = isJob(service.spec)
    ? yield* planJob(context, before)
    : yield* planLongRunning(context, before);
  yield;
  const changed = deferStep(context, before, plan.tasks).filter((task) =>
    // A plan may cancel a task that it has just made.
    isStored(task) ? task !== snapshot.get("task", task.id) : isWanted(task),
  );
  const planned = sharingStep(snapshot, plan.service);
  return {
    tasks: guardStep(context, snapshot, changed),
    ...defined({
      service: planned === stored ? undefined : planned,
      nextMs: deadlines.nextMs,
    }),
  };
}

function* planJob(context: ServiceContext, before: readonly Task[]): InParts<Planned> {
  const noted = withNotes(context, before);
  yield;
  const tasks = yield* jobStep(context, noted);
  return { tasks, service: successStep(context, before, scheduleStep(context, tasks)) };
}

function* planLongRunning(context: ServiceContext, before: readonly Task[]): InParts<Planned> {
  const wait = canaryWaitOf(context.service);
  if (wait === undefined)
    return yield* planTasks(context, withNotes(context, releaseStep(context, before)), judgeUpdate);
  const noted = withNotes(context, before);
  const service = stableService(context.service, wait);
  const others = noted.filter((task) => !isCanary(task));
  const { tasks: stable } = yield* planTasks({ ...context, service }, others, () => ({
    service,
    turns: 0,
  }));
  const rules = rulesOf(context, []);
  const canaries = failoverStep(context, noted.filter(isCanary), rules);
  return canaryStep(context, { wait, stable, canaries, rules });
}

function* planTasks(
  before: ServiceContext,
  noted: readonly Task[],
  judge: typeof judgeUpdate,
): InParts<Planned> {
  yield;
  const { regular, onTrial } = tasksInSlots(before, discardStep(before, noted));
  yield;
  const { kept, vacancies } = isGlobal(before)
    ? slotsOnNodes(before, regular)
    : slotsOfReplicas(before, regular);
  yield;
  const { service, turns } = judge(before, slotsOf(kept), vacancies.length > 0);
  // A rollback has changed the latest version. That triggers the next plan.
  if (service.specVersion !== before.service.specVersion) return { tasks: noted, service };
  yield;
  const judged = { ...before, service };
  const addsNone = vacancies.length === 0 || postponesVacancies(judged, kept);
  const tasks = addsNone ? kept : kept.concat(firstTasks(judged, kept, vacancies));
  const context = { ...judged, tasks, rules: rulesOf(judged, tasks) };
  const slots = turns > 0 ? inOrderOfTurns(context, slotsOf(tasks)) : slotsOf(tasks);
  yield;
  return { tasks: planSlots(context, slots, limitsOf(context, turns)).concat(onTrial), service };
}

/** Sets aside a rebalancing's successor, and notes the waits for absent nodes. A global service has neither. */
function tasksInSlots(context: ServiceContext, tasks: readonly Task[]): Trials {
  if (isGlobal(context)) return { regular: tasks, onTrial: [] };
  const rules = rulesOf(context, tasks);
  const { regular, onTrial } = trialStep(
    context,
    tasks,
    begunMove(findCluster(context.snapshot)),
    rules,
  );
  return { regular: failoverStep(context, regular, rules), onTrial };
}

function firstTasks(
  context: ServiceContext,
  tasks: readonly Task[],
  vacancies: readonly SlotOrNode[],
): readonly Task[] {
  const added = vacancies.slice(0, NEW_TASKS_MAX).map((vacancy) => firstTask(context, vacancy));
  return isGlobal(context) ? added : atEarlierHomes(context, tasks, added);
}

function rulesOf(context: ServiceContext, tasks: readonly Task[]): PlacementRules {
  const rules = isGlobal(context) ? globalRules(context, tasks) : replicatedRules(context);
  return withVolumes(context, context.snapshot, rules);
}

function isGlobal({ service }: ServiceContext): boolean {
  return service.spec.mode.global !== undefined;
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

/** The tasks of a service that is gone or held. A task of `weft run` never has a service, and ends with its client. */
function removed(tasks: readonly Task[]): readonly Task[] {
  return tasks
    .filter((task) => task.desiredState !== "remove" && task.oneOff === undefined)
    .map((task) => endedAs("surplus", task));
}
