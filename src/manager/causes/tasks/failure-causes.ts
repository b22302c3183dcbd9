/** Tasks that end although they should run: crash loops, and slots that the restart policy has given up. */

import { present } from "../../../base/data/defined.ts";
import { millisecondsOf } from "../../../base/text/duration.ts";
import { command } from "../../../base/text/shell-command.ts";
import type { ServiceSpec } from "../../../shared/cluster/objects.ts";
import { isJob, isTerminal, type Task } from "../../../shared/cluster/objects.ts";
import { canaryWaitOf } from "../../../shared/cluster/services/canary.ts";
import { isOneShot } from "../../../shared/cluster/services/one-shot.ts";
import { isSameTemplate, isTaskDirty } from "../../../shared/cluster/tasks/task-dirty.ts";
import { isWanted } from "../../../shared/cluster/tasks/task-lifecycle.ts";
import {
  dueMsOf,
  isBetweenCrashes,
  restartsOfTask,
} from "../../orchestrator/slots/restart-counts.ts";
import { isEndedByPolicy } from "../../orchestrator/slots/restart-policy.ts";
import { isCanary, type Slot } from "../../orchestrator/slots/slots.ts";
import { endOf, hasFailed } from "../../orchestrator/slots/task-end.ts";
import { type Cause, cause } from "../cause.ts";
import { isHarmful } from "../judgement.ts";
import { concerning, merged, nodeOf, type Subject } from "../subject.ts";
import { isHopeless } from "./start-fixes.ts";
import { type Failure, failedCheck, failureOf, outOfMemory } from "./task-failure.ts";
import { waitedMs } from "./task-waits.ts";

/** The time after a worker's restart for which its exit has a remark. */
const EXIT_REMARK_MS = 30_000;

/** The time for which a starting task's health check may fail without a problem. Many programs fail their first ones. */
const WARM_UP_MS_MIN = 15_000;
/** The limit of that time for a long start period. The five minutes of a deploy's wait then end with the fix, and before an alert. */
const WARM_UP_MS_MAX = 240_000;

/** The number of hopeless starts after which `weft why --wait` gives up. Another node may have the image. */
const HOPELESS_STARTS = 3;

const CHECKED =
  "its output, limits, secrets, mounts and connections to other services show no known cause";

/** A slot whose last task has failed, or has not yet outlived the failures before it. */
interface FailingSlot {
  readonly failure: Failure;
  readonly inRow: number;
  readonly isFinal: boolean;
  /** The failed task, unless the history has dropped it, and the task that follows it. */
  readonly tasks: readonly [Task, ...Task[]];
}

export function failureCauses(subject: Subject): readonly Cause[] {
  const failing = subject.slots.flatMap((slot) => failingSlot(subject, slot) ?? []);
  // The Engine's errors contain IDs, so their texts differ between equal failures.
  const groups = Map.groupBy(failing, ({ failure: { kind, problem, fix }, isFinal }) =>
    [isFinal, fix, kind === "cannot-start" ? "" : problem].join(),
  );
  return Array.from(groups.values(), (group) => causeOf(subject, group));
}

/** The task that speaks for its slot. After a rollback, the newest task may be a rejected one beside the task that serves. */
function lastTaskOf({ snapshot, service }: Subject, { tasks, wanted }: Slot): Task | undefined {
  const isWaiting = canaryWaitOf(service) !== undefined;
  const isRejected = (task: Task) =>
    wanted.length > 0 && !isWanted(task) && isTaskDirty(service, task, nodeOf(snapshot, task));
  return tasks.findLast((task) => (isWaiting || !isCanary(task)) && !isRejected(task));
}

function failingSlot(subject: Subject, slot: Slot): FailingSlot | undefined {
  const { service, nowMs } = subject;
  const last = lastTaskOf(subject, slot);
  if (last === undefined) return undefined;
  const { inRow = 0 } = last.orchestration?.failures ?? {};
  const isFinal = isEndedByPolicy(slot, service);
  if (hasFailed(last)) {
    return { failure: failureOf(last), inRow: inRow + 1, isFinal, tasks: [last] };
  }
  const exited = recentExitIn(slot, last, nowMs);
  if (exited) return { failure: failureOf(exited), inRow: 1, isFinal, tasks: [exited] };
  if (last.status.state === "complete") return undefined;
  if (isFinal) return { failure: STOPPED, inRow: 1, isFinal, tasks: [last] };
  if (!isBetweenCrashes(last, nowMs) || isTerminal(last.status.state)) return undefined;
  const failed = failedBefore(slot, last);
  return failed === undefined
    ? { failure: FORGOTTEN, inRow, isFinal, tasks: [last] }
    : { failure: failureOf(failed), inRow, isFinal, tasks: [failed, last] };
}

/** The failed task that this one follows. The slot may also have the failed tasks of an undone version, before and after it. */
function failedBefore({ tasks }: Slot, task: Task): Task | undefined {
  const failed = tasks.slice(0, tasks.indexOf(task)).filter(hasFailed);
  return failed.findLast(({ spec }) => isSameTemplate(spec, task.spec)) ?? failed.at(-1);
}

/** The task with which a worker has just exited with 0. It gets a remark, because a server that detaches itself looks the same. */
function recentExitIn({ tasks }: Slot, last: Task, nowMs: number): Task | undefined {
  const isRecent = restartsOfTask(last) > 0 && nowMs - dueMsOf(last) < EXIT_REMARK_MS;
  const ended = isRecent && !isTerminal(last.status.state) ? tasks[tasks.indexOf(last) - 1] : last;
  return ended && endOf(ended) === "exit" && !isOneShot(ended) ? ended : undefined;
}

const STOPPED: Failure = {
  kind: "crash",
  problem: "the task was stopped with its Engine or host, by docker restart, or by a drain",
  fix: "With --restart-condition any, such a task starts again by itself.",
};

const FORGOTTEN: Failure = {
  kind: "crash",
  problem: "the task fails",
  fix: "To keep failed tasks with their errors and logs, run 'docker swarm update --task-history-limit 5'.",
};

/** The cause for slots with equal failures. It describes the slot with the most failures. */
function causeOf(subject: Subject, group: readonly FailingSlot[]): Cause {
  const worst = group.reduce((a, b) => (b.inRow > a.inRow ? b : a));
  const { failure, inRow, isFinal } = worst;
  const { spec } = subject.service;
  const hasStarted = failure.kind !== "cannot-start";
  const isRoutine = endOf(worst.tasks[0]) === "exit";
  const isPassing = hasStarted && inRow === 1 && !isFinal && subject.running.length > 0;
  const isLasting =
    inRow >= HOPELESS_STARTS && subject.running.length === 0 && isHopeless(worst.tasks[0]);
  return cause({
    ...failure,
    ...(isLasting && { isLasting }),
    severity: isPassing || isRoutine ? "warning" : "failing",
    ...(isRoutine ? { harm: "none" } : {}),
    problem: [
      failure.problem,
      ...(hasStarted && inRow > 1 ? [`${inRow} times in a row`] : []),
      ...(isFinal ? [policyText(worst.tasks[0])] : []),
    ].join(", "),
    ...present({ checked: failure.fix === "" ? CHECKED : "" }),
    ...(isFinal && !failure.changesSpec && { restart: restartAdvice(spec) }),
    ...concerning(group.flatMap(({ tasks }) => tasks)),
  });
}

function restartAdvice(spec: ServiceSpec): string {
  return `Once the cause is gone, ${isJob(spec) ? "run the job" : "start it"} again with ${command("docker", "service", "update", "--force", spec.name)}.`;
}

function policyText({ spec, status }: Task): string {
  const { condition, maxAttempts } = spec.restartPolicy ?? {};
  const isCondition =
    condition === "none" || (condition === "on-failure" && status.state === "complete");
  const setting = isCondition
    ? `--restart-condition ${condition}`
    : `--restart-max-attempts ${maxAttempts}`;
  return `and is not restarted (${setting})`;
}

/** Tasks that have not ended, and have a problem: their health checks fail, or the kernel has killed a child process. */
export function ailingCauses(
  { wanted, nowMs }: Subject,
  known: readonly Cause[],
): readonly Cause[] {
  const named = new Set(known.filter(isHarmful).flatMap(({ taskIDs }) => taskIDs));
  const live = wanted.filter(({ id, status }) => !isTerminal(status.state) && !named.has(id));
  return merged(live, (task) => {
    if (task.status.findings?.outOfMemory === true) {
      return { ...outOfMemory(task, "a process of the task was killed"), severity: "warning" };
    }
    const check = isWarmingUp(task, nowMs) ? undefined : failedCheck(task);
    return (
      check && {
        ...check,
        ...present({ checked: check.fix === "" ? CHECKED : "" }),
        severity: task.status.unhealthy ? "failing" : "warning",
      }
    );
  });
}

/** Whether the task is starting, and has not had its warm-up time or the start period of its health check. */
function isWarmingUp(task: Task, nowMs: number): boolean {
  const startPeriodMs = millisecondsOf(task.spec.containerSpec.healthcheck?.startPeriod ?? 0);
  const warmUpMs = Math.min(Math.max(WARM_UP_MS_MIN, startPeriodMs), WARM_UP_MS_MAX);
  // The waits for an image or for another service are no part of the warm-up.
  const startedMs = Math.min(nowMs - dueMsOf(task), waitedMs(task, nowMs));
  return task.status.state !== "running" && startedMs < warmUpMs;
}
