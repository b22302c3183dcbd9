/** The waits of a task between its assignment and its start. The allocator and the scheduler name earlier waits. */

import { LABELS } from "../../../shared/cluster/labels/label-table.ts";
import {
  isUnderWay,
  SILENT_WAIT_MS,
  type StartStep,
  type Task,
} from "../../../shared/cluster/objects.ts";
import { isHealthy, isWanted } from "../../../shared/cluster/tasks/task-lifecycle.ts";
import { dueMsOf } from "../../orchestrator/slots/restart-counts.ts";
import { type Cause, cause } from "../cause.ts";
import { isHarmful } from "../judgement.ts";
import { merged, type Subject, type TaskCause } from "../subject.ts";
import { logServerFix } from "./start-fixes.ts";
import { failedCheck } from "./task-failure.ts";

const AWAITED: Readonly<Record<StartStep, string>> = {
  files: "its secrets and configs",
  volumes: "its cluster volumes",
  image: "its image",
  networks: "its networks",
  container: "the Docker Engine to create its container",
  ports: "its node to prepare its ports and volumes",
  start: "the Docker Engine to start its container",
  route: "its node's route to it",
};

/** The time after which a step without an error is a problem. An image may take any time. */
const STUCK_MS = 120_000;
/** The same for a start with a log driver that connects to a server first. */
const LOG_SERVER_MS = 20_000;
const CONNECTING_DRIVERS = new Set(["syslog", "fluentd", "gelf", "splunk"]);

/** The task's wait in words, as "waits for its image". Undefined unless the task has waited for some seconds. */
export function waitOf(task: Task, nowMs: number): string | undefined {
  const awaited = isWanted(task) ? awaitedBy(task, nowMs) : undefined;
  if (awaited === undefined) return undefined;
  const { state, findings } = task.status;
  // A prepared task keeps its status when it gets the order to start, which is its last change.
  const isOrdered = state === "ready" && task.desiredState !== "ready";
  const ms = isOrdered ? nowMs - Date.parse(task.updatedAt) : waitedMs(task, nowMs);
  return findings?.waiting || ms >= SILENT_WAIT_MS ? `waits for ${awaited}` : undefined;
}

export function waitedMs({ status }: Task, nowMs: number): number {
  return nowMs - Date.parse(status.timestamp);
}

function awaitedBy(task: Task, nowMs: number): string | undefined {
  const { state, findings, unchecked } = task.status;
  const { step, error } = findings?.waiting ?? {};
  if (step !== undefined) return error === undefined ? AWAITED[step] : `${AWAITED[step]}: ${error}`;
  if (state === "assigned" || state === "accepted") return "the preparation of its container";
  if (state === "starting")
    return unchecked || findings?.listening ? "its program to listen" : "its health check to pass";
  if (state !== "ready") return undefined;
  if (task.desiredState !== "ready") return "the start of its container";
  if (dueMsOf(task) > nowMs) return "the restart delay";
  const isHeld = LABELS.hold.of(task.serviceAnnotations.labels) === "prepared";
  return isHeld ? `the removal of the label ${LABELS.hold.name}` : "an earlier task to stop";
}

/** The waits of the tasks that no known problem or wait names. An ordinary wait is a remark. */
export function waitCauses(subject: Subject, known: readonly Cause[]): readonly Cause[] {
  const { wanted, nowMs } = subject;
  const named = new Set(
    known.filter((one) => isHarmful(one) || one.isWait).flatMap(({ taskIDs }) => taskIDs),
  );
  return [
    ...merged(wanted, (task) =>
      named.has(task.id) ? undefined : (checkWait(task) ?? waitCause(task, nowMs)),
    ),
    ...outageRemarks(subject),
  ];
}

const WAIT = { kind: "waiting", severity: "warning", harm: "none", fix: "" } as const;

/** The wait of a starting task whose health check fails, with its output. A slow version is never stopped. */
function checkWait(task: Task): TaskCause | undefined {
  const check = task.status.state === "starting" ? failedCheck(task) : undefined;
  if (check === undefined) return undefined;
  return {
    ...WAIT,
    problem: [`the task waits, because ${check.problem}`, ...(check.output?.lines ?? [])].join(
      ": ",
    ),
  };
}

/** The remark that no task serves, because an update has stopped the last old one. */
function outageRemarks({ snapshot, service, wanted, nowMs }: Subject): readonly Cause[] {
  const isSlow = (task: Task) =>
    task.status.state === "starting" && (checkWait(task) ?? waitOf(task, nowMs)) !== undefined;
  if (!isUnderWay(service.updateStatus) || !wanted.some(isSlow)) return [];
  const serves = snapshot.tasksOfService(service.id).some(isHealthy);
  return serves ? [] : [cause({ ...WAIT, problem: "no task serves meanwhile" })];
}

function waitCause(task: Task, nowMs: number): TaskCause | undefined {
  const wait = waitOf(task, nowMs);
  if (wait === undefined) return undefined;
  const { step, error } = task.status.findings?.waiting ?? {};
  const found = {
    kind: "waiting",
    severity: "warning",
    problem: `the task ${wait}`,
    fix: "",
  } as const;
  const ms = waitedMs(task, nowMs);
  if (error !== undefined) return found;
  if (
    step === "start" &&
    ms > LOG_SERVER_MS &&
    CONNECTING_DRIVERS.has(task.spec.logDriver?.name ?? "")
  ) {
    return {
      ...found,
      problem: `${found.problem}, which needs its log server`,
      ...logServerFix(task),
    };
  }
  return step !== undefined && step !== "image" && ms > STUCK_MS
    ? found
    : { ...found, harm: "none" };
}
