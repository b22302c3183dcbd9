/** The reasons behind failures, and those that a program survives by trying again. */

import { defined } from "../../../base/data/defined.ts";
import { isTerminal, type Task } from "../../../shared/cluster/objects.ts";
import { endOf } from "../../orchestrator/slots/task-end.ts";
import { type Cause, type CauseKind, cause } from "../cause.ts";
import { joinAdvice } from "../commands.ts";
import { isHarmful } from "../judgement.ts";
import { concerning, nodeOf, type Subject } from "../subject.ts";
import { logOf } from "../tasks/task-failure.ts";
import { nodeName } from "../words.ts";
import { fileReason } from "./file-reasons.ts";
import { refusedCheckReason } from "./localhost-reason.ts";
import { managerReason, throttlingReason, uncheckedReason } from "./node-reasons.ts";
import { peerReasons } from "./peer-reasons.ts";
import { programReason } from "./program-reasons.ts";
import type { Evidence, Reason } from "./reason.ts";

type Finder = (evidence: Evidence) => Reason | readonly Reason[] | undefined;

const FINDERS: readonly (readonly [CauseKind, Finder])[] = [
  ["program", programReason],
  ["file-access", fileReason],
  ["needs-manager", managerReason],
  ["unreachable", peerReasons],
  ["unreachable", refusedCheckReason],
  ["unreachable", uncheckedReason],
  ["throttled", throttlingReason],
];

const IF_UNUSED =
  "If the program does not use that address, remove it from the variables or arguments.";

/** Puts the reasons before the failures. A reason is as severe as the failure of its task. */
export function withReasons(subject: Subject, failures: readonly Cause[]): readonly Cause[] {
  const { snapshot, wanted } = subject;
  const failureOf = new Map(
    failures.flatMap((failure) => failure.taskIDs.map((id) => [id, failure])),
  );
  const ended = [...failureOf.keys()]
    .flatMap((id) => snapshot.get("task", id) ?? [])
    .filter(({ status }) => isTerminal(status.state));
  const live = wanted.filter(
    ({ status: { state } }) => state === "starting" || state === "running",
  );
  const found = [...ended, ...live].flatMap((task) => reasonsOf(subject, task));
  const problems = found.filter(({ reason }) => reason.harm !== "none");
  const texts = new Set(problems.map(({ reason }) => reason.problem));
  const remarks = found.filter(
    ({ reason }) => reason.harm === "none" && !texts.has(reason.problem),
  );
  const groups = Map.groupBy(
    [...problems, ...remarks],
    ({ reason }) => `${reason.problem} ${reason.fix}`,
  );
  const reasons = Array.from(groups.values(), (group) => {
    const { kind, reason, task } = group[0] as (typeof group)[number];
    const tasks = [...new Set(group.map((one) => one.task))];
    const isConfirmed = group.some((one) => !one.reason.isFromSettings);
    const isFailing = tasks.some(({ id }) => failureOf.get(id)?.severity === "failing");
    const isSeen = group.some(
      (one) => !one.reason.isFromSettings && isHarmful(one.reason) && endOf(one.task) !== "exit",
    );
    const harm = isSeen ? undefined : (reason.harm ?? "possible");
    const output =
      kind === "file-access" && !isTerminal(task.status.state) ? logOf(task) : undefined;
    return cause({
      kind,
      severity: isFailing ? "failing" : "warning",
      problem: reason.problem,
      fix: isConfirmed || reason.fix === "" ? reason.fix : `${reason.fix} ${IF_UNUSED}`,
      ...concerning(tasks),
      ...defined({ output, harm, changesSpec: reason.changesSpec }),
    });
  });
  const confirmed = problems.filter(({ reason }) => !reason.isFromSettings);
  const reasonOf = new Map(confirmed.map(({ task, reason }) => [failureOf.get(task.id), reason]));
  const causes = new Set(reasons);
  for (const failure of failures) {
    const rest = explained(failure, reasonOf.get(failure));
    const reason = reasonOf.has(failure) && reasons.find((one) => isBehind(one, failure, ended));
    if (reason) causes.delete(reason);
    causes.add(reason ? joined(reason, rest) : rest);
  }
  return [...causes];
}

/** Whether the reason is a certain one, and concerns the same tasks as the crash. */
function isBehind({ kind, harm, taskIDs }: Cause, failure: Cause, ended: readonly Task[]): boolean {
  if (
    failure.kind !== "crash" ||
    harm === "none" ||
    !isHarmful(failure) ||
    (kind !== "program" && kind !== "file-access")
  )
    return false;
  const [own, failed] = [new Set(taskIDs), new Set(failure.taskIDs)];
  return own.isSubsetOf(failed) && ended.every(({ id }) => own.has(id) === failed.has(id));
}

/** Joins a reason and its crash into one cause, because one mistake is one problem. */
function joined(reason: Cause, crash: Cause): Cause {
  return {
    ...crash,
    problem: `${reason.problem}; ${crash.problem}`,
    ...joinAdvice([reason, crash]),
  };
}

function reasonsOf({ snapshot, service }: Subject, task: Task) {
  const { err, findings } = task.status;
  const node = nodeOf(snapshot, task);
  const lines = findings?.logLines ?? (err?.includes("exec: ") ? [err] : []);
  const evidence = { snapshot, service, task, lines, node: node ? nodeName(node) : "its node" };
  return FINDERS.flatMap(([kind, find]) =>
    [find(evidence) ?? []].flat().map((reason) => ({ kind, reason, task })),
  );
}

/**
 * The failure without the advice that its reason replaces. A reason replaces the guess for a health check, and its update
 * replaces the advice to start the task again.
 */
function explained(failure: Cause, reason: Reason | undefined): Cause {
  if (reason === undefined) return failure;
  const { checked, ...rest } = failure;
  const isReplaced =
    failure.kind === "unhealthy" || (checked !== undefined && reason.changesSpec === true);
  const { changesSpec: _replaced, restart: _restart, ...facts } = rest;
  return isReplaced ? { ...facts, fix: "" } : rest;
}
