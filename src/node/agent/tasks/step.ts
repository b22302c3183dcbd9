/**
 * Decides the next step of a task's machine. Pure, so that tests can cover every course of a task's life. States only move
 * forward, in the order of TASK_STATES. Both the container and the desired state move them. Modelled on SwarmKit's exec.Do,
 * with Docker's messages.
 */
import { present } from "../../../base/data/defined.ts";
import { isTaskStateAtLeast, isTerminal, type TaskState } from "../../../shared/cluster/objects.ts";
import { exitError, TASK_ERRORS, UNHEALTHY } from "../../../shared/cluster/stored-texts.ts";
import { mustStop } from "../../../shared/protocol/assignment.ts";
import type { ContainerState } from "../../engine/engine.ts";
import type { StopCause } from "./end-step.ts";

/** The error of a running task without its network. It cannot get another one. */
export const CUT_OFF =
  "the task's network link was deleted on its host, and a running container cannot get another";
/** The error of an interrupted task that has exited with 0. */
export const STOPPED =
  "task: interrupted by a restart of its container, its Docker Engine or its host";
export const DESTROYED = "dockerexec: container destroyed";

export interface TaskView {
  /** The last reported state. */
  readonly state: TaskState;
  readonly desired: TaskState;
  /** Whether a manager assigns the task. False once no manager assigns the task: nothing of it may be left. */
  readonly assigned: boolean;
  readonly container: ContainerState | undefined;
  /** What has stopped the container. Undefined while nothing has. */
  readonly stopCause: StopCause | undefined;
  readonly isJob: boolean;
  /** The task's status already reports that its health check fails. */
  readonly unhealthy: boolean;
  /** The task is unhealthy, and nodes may still forward connections to it. Managers report when none does. */
  readonly hiding: boolean;
  /** The container has another first process than at the task's start. */
  readonly isRestarted: boolean;
  /** The task's link was deleted on the host, without the Engine. */
  readonly cutOff: boolean;
  /** Packets reach the task: it has its link and the kernel has the route, or it needs neither. */
  readonly reachable: boolean;
  /** The task listens on its published ports, or the time limit for that is over. An update awaits no further port. */
  readonly serving: boolean;
  /** The task's connections are done, or their time limit is over. A job has had its time to finish. */
  readonly drained: boolean;
}

export type TaskStep =
  | { readonly kind: "wait" }
  | {
      readonly kind: "report";
      readonly state: TaskState;
      /** The new message. Absent to keep the last message. `err` describes a failure. */
      readonly message?: string;
      readonly err?: string;
      readonly unhealthy?: true;
      readonly interrupted?: true;
      readonly unchecked?: true;
      readonly passedCheck?: true;
    }
  /** Pulls the image and creates network and container. */
  | { readonly kind: "prepare" }
  | { readonly kind: "start" }
  | { readonly kind: "stop"; readonly cause?: "failed check" | "restart" }
  | { readonly kind: "remove" }
  /** Nothing of the task is left on this node. */
  | { readonly kind: "done" };

const WAIT: TaskStep = { kind: "wait" };

export function nextStep(view: TaskView): TaskStep {
  const { state, desired, container } = view;
  const runs = container?.phase === "running";
  if (!view.assigned) {
    if (runs) return { kind: "stop" };
    return { kind: container === undefined ? "done" : "remove" };
  }
  if (isTerminal(state)) return nextAfterEnd(view);
  if (mustStop(desired)) {
    if (runs && (state === "running" || view.isJob) && !view.drained) return WAIT;
    if (runs) return view.unhealthy ? { kind: "stop", cause: "failed check" } : { kind: "stop" };
    // The task failed before it had to stop, and is replaced as a failed one.
    if (view.unhealthy) return nextWhileRunning(view);
    // A job has finished before the order arrived. Its successor would repeat the work.
    if (view.isJob && container?.exitCode === 0 && view.stopCause === undefined)
      return ended(view, container);
    return { kind: "report", state: "shutdown", message: "shutdown" };
  }
  if (state === "preparing") {
    if (container === undefined) return { kind: "prepare" };
    return { kind: "report", state: "ready", message: "prepared" };
  }
  // `docker restart` can be faster than an inspection. The task has ended with its first process all the same.
  if (runs && view.isRestarted) return { kind: "stop", cause: "restart" };
  if (state === "starting") return nextWhileStarting(view);
  if (state === "running") return nextWhileRunning(view);
  return nextBeforeStart(view);
}

/**
 * The next step of an ended task. An ended task has lost its addresses, so its container must not run
 * again. But `docker start` asks for a running task. A complete task therefore becomes an interrupted one, which also gets
 * a successor with the policy `on-failure`.
 */
function nextAfterEnd({ state, container, stopCause, isJob, isRestarted }: TaskView): TaskStep {
  if (container?.phase === "running")
    return state === "complete" || isRestarted
      ? { kind: "stop", cause: "restart" }
      : { kind: "stop" };
  // A start that has failed, as for lack of the task's network, leaves another exit code.
  const wasStarted = stopCause === "restart" || (container?.exitCode ?? 0) !== 0;
  if (state !== "complete" || !wasStarted || isJob) return WAIT;
  return { kind: "report", state: "failed", err: STOPPED, interrupted: true };
}

/** The step in the states in which a task waits until a later one is desired. */
function nextBeforeStart({ state, desired, container }: TaskView): TaskStep {
  if (isTaskStateAtLeast(state, desired)) return WAIT;
  if (state === "ready") {
    // The container has never run, so `docker system prune` may have removed it.
    if (container === undefined) return { kind: "prepare" };
    const unchecked = container.isChecked === true ? {} : { unchecked: true as const };
    return { kind: "report", state: "starting", message: "starting", ...unchecked };
  }
  if (state === "accepted") return { kind: "report", state: "preparing", message: "preparing" };
  return { kind: "report", state: "accepted", message: "accepted" };
}

function nextWhileStarting(view: TaskView): TaskStep {
  const { container, reachable, serving } = view;
  if (container === undefined) return { kind: "report", state: "failed", err: DESTROYED };
  if (container.phase === "exited") return ended(view, container);
  if (container.phase === "created") {
    if (container.error === undefined) return { kind: "start" };
    return { kind: "report", state: "failed", err: `${TASK_ERRORS.startFailed}${container.error}` };
  }
  if (container.health === "unhealthy") return { kind: "stop", cause: "failed check" };
  if (container.health === "starting" || !reachable || !serving) return WAIT;
  const passed = present({ passedCheck: container.health === "healthy" });
  return { kind: "report", state: "running", message: "started", ...passed };
}

function nextWhileRunning(view: TaskView): TaskStep {
  const { container } = view;
  if (container === undefined || container.phase === "created") {
    return { kind: "report", state: "failed", err: DESTROYED };
  }
  if (container.phase === "exited") return ended(view, container);
  // Reported before the container is stopped, so that nodes stop forwarding to it.
  if (view.cutOff) return { kind: "report", state: "failed", err: CUT_OFF };
  // An unhealthy task stays so. If a later check succeeded, the task would be left running without clients.
  if (view.unhealthy) return view.hiding ? WAIT : { kind: "stop", cause: "failed check" };
  if (container.health !== "unhealthy") return WAIT;
  return { kind: "report", state: "running", message: "unhealthy container", unhealthy: true };
}

/** The report for an ended container. An unhealthy task must be replaced, also if an earlier daemon has stopped it. */
function ended({ stopCause, unhealthy }: TaskView, container: ContainerState): TaskStep {
  const code = container.exitCode ?? 0;
  const hasFailedCheck = stopCause === "failed check" || unhealthy;
  const cause = hasFailedCheck ? UNHEALTHY : container.error;
  const err = exitError(code, cause);
  const failed = { kind: "report", state: "failed", err } as const;
  if (hasFailedCheck) return failed;
  // The task's work is not done. With the policy `on-failure` it would otherwise not return after the Engine's next
  // upgrade.
  if (stopCause === "interruption" || stopCause === "restart")
    return { ...failed, err: code === 0 ? STOPPED : err, interrupted: true };
  return code === 0 ? { kind: "report", state: "complete", message: "finished" } : failed;
}
