/**
 * Jobs: each slot or node runs one task to its end in each iteration. A change of the service or its schedule's
 * time begins a new iteration. A job's task has the desired state RUNNING like any other, and users see Docker's COMPLETE.
 */
import { isTaskStateAtLeast, isTerminal, type Task } from "../../shared/cluster/objects.ts";
import { isOver, isWanted } from "../../shared/cluster/task-lifecycle.ts";
import { failoverStep, isWaiting } from "./failover.ts";
import { globalRules, isOpen } from "./global.ts";
import { replicatedRules } from "./replicated.ts";
import { promoteStep, restartStep, shouldRestart } from "./restart.ts";
import { allowsOverlap, isBetweenRuns } from "./scheduled-runs.ts";
import {
  NEW_TASKS_MAX,
  newTask,
  type ServiceContext,
  type StepInParts,
} from "./service-context.ts";
import { byAge } from "./slots.ts";

/** Plans the tasks of a job. */
export const jobStep: StepInParts = function* (context, known) {
  const { spec } = context.service;
  const isGlobal = spec.mode.globalJob !== undefined;
  const rules = isGlobal ? globalRules(context, []) : replicatedRules(context);
  const tasks = yield* failoverStep(context, known, rules);
  const current = tasks.filter((task) => isCurrent(context, task));
  const done = current.filter(isComplete);
  const left = current.filter((task) => !isComplete(task));
  const mayFinish = (task: Task) =>
    allowsOverlap(context.service) && hasStarted(task) && !rules.mustLeave(task);
  const past = tasks
    .filter((task) => !isCurrent(context, task))
    .map((task) => (mayFinish(task) ? task : retired(task)));
  const restarted = [...past, ...done, ...(yield* restartStep(context, left, rules))];
  yield;
  const begin = isGlobal ? beginOnNodes : beginSlots;
  const begun = isBetweenRuns(context.service) ? [] : begin(context, restarted);
  return promoteStep(context, [...restarted, ...begun], rules);
};

/** Creates tasks for slots without one in this iteration, up to the job's limit. */
function beginSlots(context: ServiceContext, tasks: readonly Task[]): readonly Task[] {
  const { totalCompletions = 0, maxConcurrent = 0 } = context.service.spec.mode.replicatedJob ?? {};
  const current = tasks.filter((task) => isCurrent(context, task));
  // A task of an earlier iteration may still run on an absent node.
  const waiting = tasks.filter((task) => isWaiting(context, task));
  const taken = new Set([...current, ...waiting].map(({ slot }) => slot));
  const room = maxConcurrent - current.filter(isUnderWay).length;
  const begun: Task[] = [];
  for (
    let slot = 0;
    slot < totalCompletions && begun.length < Math.min(room, NEW_TASKS_MAX);
    slot += 1
  ) {
    if (taken.has(slot)) continue;
    begun.push(newTask(context, { slot }, { desiredState: "running" }));
  }
  return begun;
}

/**
 * Creates tasks on nodes without one in this iteration, and on nodes whose task was stopped by a reboot or a drain, or
 * has to be repeated.
 */
function beginOnNodes(context: ServiceContext, tasks: readonly Task[]): readonly Task[] {
  const current = tasks.filter((task) => isCurrent(context, task));
  const last = new Map(current.toSorted(byAge).map((task) => [task.nodeID, task]));
  const taken = new Set(
    [...current.filter(isComplete), ...last.values()]
      .filter((task) => isWanted(task) || hasRun(task))
      .map(({ nodeID }) => nodeID),
  );
  return [...context.nodes.values()]
    .filter((node) => isOpen(context, node) && !taken.has(node.id))
    .slice(0, NEW_TASKS_MAX)
    .map(({ id }) => newTask(context, { nodeID: id }, { desiredState: "running" }));
}

/**
 * Whether the task runs, or has run to its end. A stopped task has not, and neither has one that failed on a paused
 * node and was not repeated.
 */
function hasRun(task: Task): boolean {
  const { state } = task.status;
  if (!isTerminal(state)) return !isOver(task);
  return isComplete(task) || (state !== "shutdown" && !shouldRestart(task));
}

/** Ends a task of an earlier iteration. An ended task becomes history, and a running one is removed. */
function retired(task: Task): Task {
  if (!isWanted(task)) return task;
  return { ...task, desiredState: isTerminal(task.status.state) ? "shutdown" : "remove" };
}

function isCurrent({ service }: ServiceContext, task: Task): boolean {
  return task.jobIteration === service.jobStatus?.jobIteration && task.desiredState !== "remove";
}

function isUnderWay(task: Task): boolean {
  return isWanted(task) && !isTerminal(task.status.state);
}

function hasStarted(task: Task): boolean {
  const isPlaced = isTaskStateAtLeast(task.status.state, "assigned");
  return isUnderWay(task) && isPlaced && task.desiredState === "running";
}

function isComplete(task: Task): boolean {
  return task.status.state === "complete";
}
