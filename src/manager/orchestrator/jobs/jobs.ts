/**
 * Jobs: each slot or node runs one task to its end in each iteration. A change of the service or its schedule's
 * time begins a new iteration. A job's task has the desired state RUNNING like any other, and users see Docker's COMPLETE.
 */
import type { InParts } from "../../../base/in-parts.ts";
import { isTerminal, type Task } from "../../../shared/cluster/objects.ts";
import { sameValue } from "../../../shared/cluster/same-value.ts";
import {
  hasEnded,
  isInPhase,
  isWanted,
  phaseOf,
} from "../../../shared/cluster/tasks/task-lifecycle.ts";
import { awaitsNodeIn } from "../placement/failover.ts";
import { failoverStep } from "../placement/failover-step.ts";
import { globalRules, takesGlobalTask } from "../placement/global.ts";
import { replicatedRules } from "../placement/replicated.ts";
import {
  isDirty,
  NEW_TASKS_MAX,
  type PlacementRules,
  type ServiceContext,
} from "../service-context.ts";
import { firstTask } from "../slots/new-tasks.ts";
import { planSlots } from "../slots/plan-slots.ts";
import { shouldRestart } from "../slots/restart-policy.ts";
import { endedAs, type Limits } from "../slots/slot-state.ts";
import { byAge, isCompleteJob, slotsOf } from "../slots/slots.ts";
import { earlierRuns, mayStart } from "./earlier-runs.ts";
import { allowsOverlap, isBetweenRuns } from "./scheduled-runs.ts";

/** The interval at which a job looks for the end of another service's task. That end does not plan the job again. */
const NAMESAKE_LOOK_MS = 500;

/** Plans the tasks of a job. */
export function* jobStep(
  context: ServiceContext,
  known: readonly Task[],
): InParts<readonly Task[]> {
  const { spec } = context.service;
  const isGlobal = spec.mode.globalJob !== undefined;
  const rules = isGlobal ? globalRules(context, []) : replicatedRules(context);
  const tasks = failoverStep(context, known, rules);
  const current = tasks.filter((task) => isOfLatestRun(context, task));
  const isSkipped = context.service.jobStatus?.isSkipped === true;
  const mayFinish = (task: Task) =>
    isInPhase(task, "starting", "running") &&
    task.desiredState === "running" &&
    !rules.mustLeave(task) &&
    (isSkipped || allowsOverlap(context.service) || isRepeatedUnchanged(context, task));
  const past = tasks
    .filter((task) => !isOfLatestRun(context, task))
    .map((task) => (mayFinish(task) ? task : retired(task)));
  yield;
  const isRepair: Limits = ({ kind }) => kind !== "outdated" && kind !== "startable";
  const repaired = [
    ...past,
    ...planSlots({ ...context, tasks: current, rules }, slotsOf(current), isRepair),
  ];
  yield;
  const begin = isGlobal ? beginOnNodes : beginSlots;
  const begun = isSkipped || isBetweenRuns(context.service) ? [] : begin(context, repaired);
  return startStep(context, [...repaired, ...begun], rules);
}

/** Whether the job was written again without a change, as by a deploy of the same file. That stops no task. */
function isRepeatedUnchanged(context: ServiceContext, task: Task): boolean {
  const { spec, previousSpec, jobStatus } = context.service;
  if (jobStatus?.schedule !== undefined) return false;
  return sameValue(spec.mode, previousSpec?.mode) && !isDirty(context, task);
}

/** Keeps new tasks in the desired state READY until earlier runs have ended, and starts the others. */
function startStep(
  context: ServiceContext,
  tasks: readonly Task[],
  rules: PlacementRules,
): readonly Task[] {
  const unstarted = tasks.filter(({ desiredState }) => desiredState === "ready");
  if (unstarted.length === 0) return tasks;
  const earlierOf = earlierRuns(context, tasks);
  const held = new Set(unstarted.filter((task) => !mayStart(context, task, earlierOf(task))));
  const isNamesake = ({ serviceID }: Task) => serviceID !== context.service.id;
  const awaited = new Set([...held].map((task) => earlierOf(task).awaited));
  if ([...awaited].flat().some(isNamesake)) context.deadlines.planAgainIn(NAMESAKE_LOOK_MS);
  const free = tasks.filter((task) => !held.has(task));
  const isStart: Limits = ({ kind }) => kind === "startable";
  return [...planSlots({ ...context, tasks: free, rules }, slotsOf(free), isStart), ...held];
}

/** Creates tasks for slots without one in this iteration, up to the job's limit. */
function beginSlots(context: ServiceContext, tasks: readonly Task[]): readonly Task[] {
  const { totalCompletions = 0, maxConcurrent = 0 } = context.service.spec.mode.replicatedJob ?? {};
  const current = tasks.filter((task) => isOfLatestRun(context, task));
  // A task of an earlier iteration may still run on an absent node.
  const waiting = tasks.filter((task) => awaitsNodeIn(context, task));
  const taken = new Set([...current, ...waiting].map(({ slot }) => slot));
  const room =
    maxConcurrent -
    current.filter((task) => isInPhase(task, "pending", "starting", "running")).length;
  const begun: Task[] = [];
  for (
    let slot = 0;
    slot < totalCompletions && begun.length < Math.min(room, NEW_TASKS_MAX);
    slot += 1
  ) {
    if (taken.has(slot)) continue;
    begun.push(firstTask(context, { slot }));
  }
  return begun;
}

/**
 * Creates tasks on nodes without one in this iteration, and on nodes whose task was stopped by a reboot or a drain, or
 * has to be repeated.
 */
function beginOnNodes(context: ServiceContext, tasks: readonly Task[]): readonly Task[] {
  const current = tasks.filter((task) => isOfLatestRun(context, task));
  const last = new Map(current.toSorted(byAge).map((task) => [task.nodeID, task]));
  const taken = new Set(
    [...current.filter(isCompleteJob), ...last.values()]
      .filter((task) => isWanted(task) || hasRun(task))
      .map(({ nodeID }) => nodeID),
  );
  return [...context.nodes.values()]
    .filter((node) => takesGlobalTask(context, node) && !taken.has(node.id))
    .slice(0, NEW_TASKS_MAX)
    .map(({ id }) => firstTask(context, { nodeID: id }));
}

/**
 * Whether the task runs, or has run to its end. A stopped task has not, and neither has one that failed on a paused
 * node and was not repeated.
 */
function hasRun(task: Task): boolean {
  const { state } = task.status;
  if (!isTerminal(state)) return !hasEnded(task);
  return isCompleteJob(task) || (state !== "shutdown" && !shouldRestart(task));
}

/** Ends a task of an earlier iteration. An ended task becomes history, and a running one is removed. */
function retired(task: Task): Task {
  if (!isWanted(task)) return task;
  return endedAs(phaseOf(task) === "exited" ? "unneeded" : "superseded", task);
}

function isOfLatestRun({ service }: ServiceContext, task: Task): boolean {
  return task.jobIteration === service.jobStatus?.jobIteration && task.desiredState !== "remove";
}
