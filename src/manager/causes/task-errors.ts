/** The error of a task in Docker's API: Docker's own text, then the causes that concern the task. */

import { onceForEach } from "../../base/data/memo.ts";
import { shortList } from "../../base/text/short-list.ts";
import { shownPresenceOf } from "../../shared/cluster/nodes/node-state.ts";
import type { Service, Task } from "../../shared/cluster/objects.ts";
import { isInPhase } from "../../shared/cluster/tasks/task-lifecycle.ts";
import { hasFailed } from "../orchestrator/slots/task-end.ts";
import type { Snapshot } from "../store/store.ts";
import type { Cause } from "./cause.ts";
import { diagnoser } from "./diagnosis.ts";
import { absenceOf } from "./nodes/silence-remarks.ts";
import { copyProgress } from "./tasks/image-copies.ts";
import { type Failure, failureOf } from "./tasks/task-failure.ts";
import { waitedMs, waitOf } from "./tasks/task-waits.ts";

/**
 * Separates the parts of an error. Docker's texts contain colons and semicolons themselves. Programs that read `service
 * ps` split its lines at "|".
 */
const SEPARATOR = " — ";

/** The time after which an ordinary wait on a node shows as an error, because `service ps` does not print the message. */
const LONG_WAIT_MS = 15_000;

/** The number of causes in the error of one task. `weft why` shows all. */
const SHOWN_MAX = 3;

/** Returns a function that gives the error of any task of the snapshot. */
export function taskErrors(snapshot: Snapshot, nowMs: number): (task: Task) => string | undefined {
  const diagnose = diagnoser(snapshot, nowMs);
  const causesOf = onceForEach((service: Service) => {
    const { causes, waits } = diagnose(service);
    const shown = [...causes, ...waits.filter(({ isWait }) => isWait)];
    return shown.map((cause) => ({ cause, taskIDs: new Set(cause.taskIDs) }));
  });
  return (task) => {
    const service = snapshot.get("service", task.serviceID);
    const isAway = shownPresenceOf(task, snapshot.get("node", task.nodeID ?? "")) !== "present";
    const present = (service === undefined ? [] : causesOf(service))
      .filter(({ cause, taskIDs }) => isShownAt(task, cause, taskIDs.has(task.id)))
      .map(({ cause }) => cause)
      .filter(({ kind }) => kind !== "node-down" || isAway);
    const { err } = task.status;
    const added = [...pastFailure(task), ...present.map(withExits)]
      .map(textOf)
      .filter((text) => text !== err);
    const isLong =
      added.length === 0 && task.status.findings?.waiting && waitedMs(task, nowMs) > LONG_WAIT_MS;
    const wait = copyProgress(task) ?? (isLong ? waitOf(task, nowMs) : undefined);
    const texts = [err, absenceOf(task), wait, ...added].filter((text) => text !== undefined);
    return texts.length === 0 ? undefined : shortList(texts, SEPARATOR, SHOWN_MAX + 1);
  };
}

/**
 * Whether the task's error shows the cause. A cause about published ports concerns all tasks, unless it names some. Ended
 * tasks have their own failure.
 */
function isShownAt(task: Task, cause: Cause, isNamed: boolean): boolean {
  if (cause.kind === "node-down") return isNamed;
  if (!isInPhase(task, "pending", "starting", "running")) return false;
  // Many programs fail once. Clients that wait for a service take any error for bad news.
  if (cause.kind === "crash" && cause.severity === "warning") return false;
  if (cause.kind === "unplannable") return true;
  return isNamed || (cause.taskIDs.length === 0 && cause.ports.length > 0);
}

/** Adds the fix to the text of a wait for data, because only a user ends that wait. */
function withExits(cause: Cause): Cause {
  const isWait = cause.kind === "volume" && cause.severity === "failing" && cause.fix !== "";
  return isWait ? { ...cause, problem: `${cause.problem}. ${cause.fix}` } : cause;
}

/** The failure of an ended task, if Docker's text leaves it out. */
function pastFailure(task: Task): readonly Failure[] {
  if (task.status.findings === undefined || !hasFailed(task)) return [];
  const failure = failureOf(task);
  return failure.kind === "out-of-memory" || failure.kind === "unhealthy" ? [failure] : [];
}

function textOf({ kind, problem, output }: Failure): string {
  const text = kind === "unhealthy" && output ? `${problem}: ${output.lines.join(" ")}` : problem;
  return text.replaceAll("|", "¦");
}
