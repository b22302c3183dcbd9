/**
 * Decides what a running task waits for before it gets its stop signal, as a pure function from state and event to the
 * next state and effects. Four waits can overlap:
 *
 *     hiding    none ── the task is unhealthy ──▶ waiting ──▶ done
 *     renewal   none ── the service's last task is to stop, or the drain needs it ──▶ waiting ──▶ done, timed out
 *     drain     none ── the task must stop ──▶ connections ──▶ done
 *               none ── a task with host-mode ports must stop ──▶ renewal ──▶ closing ──▶ connections ──▶ done
 *     finish    none ── a job must stop ──▶ waiting ──▶ done
 *
 * In a renewal the task finishes its earlier connections and still accepts new ones, because no other task can take
 * them (docs/internals/decisions/0020). Renewal and drain share one drain timeout.
 */

import { unreachable } from "../../../base/assert.ts";
import type { Task, TaskStatus } from "../../../shared/cluster/objects.ts";
import { targetsIn } from "../../../shared/cluster/routes/route-targets.ts";
import { drainTimeoutMsOf, stopGraceMsOf } from "../../../shared/cluster/tasks/stop-times.ts";
import {
  CONFIRMATION_MS_MAX,
  LATE_CLIENTS_MS_MAX,
  LATE_REQUESTS_MS_MAX,
} from "../../../shared/mesh/stop-limits.ts";
import { mustStop } from "../../../shared/protocol/assignment.ts";
import { getsMeshTraffic, hostPortsOf } from "./container-config.ts";
import { LAST_REQUESTS_MS } from "./drain-limit.ts";

/** An unhealthy task is stopped after this, even if no manager has confirmed that all nodes have hidden it. */
export const HIDING_MS_MAX = CONFIRMATION_MS_MAX;
/** Time for the connections of an unhealthy task. Some of them may hang, and its successor starts only when it has ended. */
export const UNHEALTHY_DRAIN_MS_MAX = 1_000;

export interface StopState {
  readonly hiding: "none" | "waiting" | "done";
  readonly renewal: "none" | "waiting" | "done" | "timed out";
  readonly drain: Drain;
  readonly finish: "none" | "waiting" | "done";
  /** The start of the drain timeout. */
  readonly start: Instant | undefined;
  /** The process ignores its stop signal, and its grace period has passed while it still served. */
  readonly hasHadGrace: boolean;
}

type Drain =
  | { readonly phase: "none" }
  | {
      readonly phase: "renewal" | "closing" | "connections" | "done";
      readonly pid: number;
      /** The task's host-mode ports accept no new connections. */
      readonly isClosed: boolean;
    };

interface Instant {
  readonly monotonic: number;
  /** In milliseconds since 1970. */
  readonly wall: number;
}

export interface StopWorld {
  readonly now: Instant;
  readonly task: Task;
  readonly status: TaskStatus;
  /** The task is to stop, and no other task of its service serves. */
  readonly isLast: boolean;
  /** When an earlier daemon saw the task begin to drain, in milliseconds since 1970. */
  readonly drainingSince: number | undefined;
}

export type StopEvent =
  /** The task or its container may have changed. `pid` is undefined unless the container runs. */
  | { readonly kind: "check"; readonly pid: number | undefined }
  | {
      readonly kind:
        | "hiding over"
        | "grace over"
        | "renewed"
        | "closed"
        | "drained"
        | "finish over";
    };

export type StopEffect =
  /** Leads to `hiding over`. */
  | { readonly kind: "wait for hiding"; readonly timeoutMs: number }
  /** Leads to `renewed`, and before that to `grace over` if the process ignores its stop signal. */
  | { readonly kind: "renew"; readonly pid: number; readonly timeoutMs: number }
  /** Leads to `closed` when the kernel refuses new clients. */
  | { readonly kind: "close ports" }
  /** Leads to `drained`. */
  | { readonly kind: "drain"; readonly pid: number; readonly timeoutMs: number }
  /** Leads to `finish over`, and before that to `grace over` if the process ignores its stop signal. */
  | { readonly kind: "let finish"; readonly pid: number }
  /** `start` is set. A later daemon needs it. */
  | { readonly kind: "store start" }
  /** Managers then remove the task from the mesh and let it stop. */
  | { readonly kind: "report renewed" }
  | { readonly kind: "report duration"; readonly durationMs: number }
  /** A wait is over, and the task's machine may have a next step. */
  | { readonly kind: "continue" };

export const NOT_STOPPING: StopState = {
  hiding: "none",
  renewal: "none",
  drain: { phase: "none" },
  finish: "none",
  start: undefined,
  hasHadGrace: false,
};

/** The next state and effects while a step is computed. */
interface Draft {
  state: StopState;
  readonly effects: StopEffect[];
  readonly world: StopWorld;
}

export function step(
  state: StopState,
  event: StopEvent,
  world: StopWorld,
): { readonly state: StopState; readonly effects: readonly StopEffect[] } {
  const draft: Draft = { state, effects: [], world };
  handle(draft, event);
  return { state: draft.state, effects: draft.effects };
}

/** Whether an unhealthy task still runs until managers have removed it from the mesh. */
export function isHiding({ hiding }: StopState, world: StopWorld): boolean {
  return needsHiding(world) && hiding !== "done";
}

/** Whether neither a connection nor a job's work delays the stop signal. */
export function isDrained(
  { drain, finish }: StopState,
  world: StopWorld,
  pid: number | undefined,
): boolean {
  if (pid === undefined) return true;
  return finish !== "waiting" && (!needsDrain(world) || drain.phase === "done");
}

/** How long the signal has been delayed. A grace period that has passed before it is no delay. */
export function waitedMsOf(state: StopState, world: StopWorld): number {
  const graceMs = state.hasHadGrace ? stopGraceMsOf(world.task) : 0;
  return Math.max(0, elapsedMs({ state, world }) - graceMs);
}

function needsHiding({ task, status }: StopWorld): boolean {
  return status.unhealthy === true && getsMeshTraffic(task);
}

function needsDrain({ task, status }: StopWorld): boolean {
  const hasNetwork = task.networksAttachments.length > 0;
  return status.state === "running" && mustStop(task.desiredState) && hasNetwork;
}

function handle(draft: Draft, event: StopEvent): void {
  const { drain } = draft.state;
  switch (event.kind) {
    case "check":
      checkHiding(draft);
      if (event.pid === undefined) return;
      checkDrain(draft, event.pid);
      checkJob(draft, event.pid);
      return checkLastTask(draft, event.pid);
    case "finish over":
      return update(draft, { finish: "done" }, { kind: "continue" });
    case "hiding over":
      return update(draft, { hiding: "done" }, { kind: "continue" });
    case "grace over":
      return update(draft, { hasHadGrace: true });
    case "renewed": {
      const isTimedOut = !draft.state.hasHadGrace && leftMs(draft) === 0;
      update(draft, { renewal: isTimedOut ? "timed out" : "done" });
      if (drain.phase === "renewal") return closePorts(draft, drain.pid);
      return update(draft, {}, { kind: "continue" });
    }
    case "closed":
      if (drain.phase === "closing") drainConnections(draft, drain.pid, true);
      return;
    case "drained": {
      if (drain.phase !== "connections") return;
      const duration = { kind: "report duration", durationMs: elapsedMs(draft) } as const;
      return update(draft, { drain: { ...drain, phase: "done" } }, duration, { kind: "continue" });
    }
    default:
      return unreachable(event);
  }
}

function checkHiding(draft: Draft): void {
  if (draft.state.hiding !== "none" || !needsHiding(draft.world)) return;
  update(draft, { hiding: "waiting" }, { kind: "wait for hiding", timeoutMs: HIDING_MS_MAX });
}

function checkDrain(draft: Draft, pid: number): void {
  const { state, world } = draft;
  if (state.drain.phase !== "none" || !needsDrain(world)) return;
  startTimeout(draft);
  if (hostPortsOf(world.task).length === 0) return drainConnections(draft, pid, false);
  // No other task takes new connections to this host's port.
  if (isRenewed(state)) return closePorts(draft, pid);
  update(draft, { drain: { phase: "renewal", pid, isClosed: false } });
  renew(draft, pid);
}

/** A job that exits after a stop signal counts as interrupted, and runs again. So it gets no signal that it would ignore. */
function checkJob(draft: Draft, pid: number): void {
  const { jobIteration, desiredState } = draft.world.task;
  if (draft.state.finish !== "none" || jobIteration === undefined || !mustStop(desiredState))
    return;
  update(draft, { finish: "waiting" }, { kind: "let finish", pid });
}

/** A task that must stop already reports at once, because a restarted manager may not know that it is stopping. */
function checkLastTask(draft: Draft, pid: number): void {
  const { task, status, isLast } = draft.world;
  if (!isLast || status.state !== "running" || status.renewed === true) return;
  const isDue = mustStop(task.desiredState) || isRenewed(draft.state);
  if (isDue) update(draft, {}, { kind: "report renewed" });
  else renew(draft, pid);
}

function isRenewed({ renewal }: StopState): boolean {
  return renewal === "done" || renewal === "timed out";
}

function renew(draft: Draft, pid: number): void {
  if (draft.state.renewal !== "none") return;
  startTimeout(draft);
  update(draft, { renewal: "waiting" }, { kind: "renew", pid, timeoutMs: leftMs(draft) });
}

function closePorts(draft: Draft, pid: number): void {
  update(draft, { drain: { phase: "closing", pid, isClosed: true } }, { kind: "close ports" });
}

function drainConnections(draft: Draft, pid: number, isClosed: boolean): void {
  const { state, world } = draft;
  const hasOnlyLateClients = isClosed || world.status.renewed === true;
  const lateMs = lateMsOf(state, world.task);
  const wantedMs = hasOnlyLateClients ? lateMs : Math.max(LAST_REQUESTS_MS, leftMs(draft));
  const timeoutMs = Math.min(drainTimeoutMs(world), wantedMs);
  const drain = { phase: "connections", pid, isClosed } as const;
  update(draft, { drain }, { kind: "drain", pid, timeoutMs });
}

/** After a renewal that has timed out, a connection is still open that may never end. */
function lateMsOf({ renewal }: StopState, { endpoint }: Task): number {
  const hasRoute = targetsIn(endpoint).length > 0;
  if (renewal === "timed out") return hasRoute ? LATE_CLIENTS_MS_MAX : LAST_REQUESTS_MS;
  return hasRoute ? LATE_REQUESTS_MS_MAX : LATE_CLIENTS_MS_MAX;
}

/** The drain timeout starts once. A restart of the daemon does not extend it. */
function startTimeout(draft: Draft): void {
  if (draft.state.start !== undefined) return;
  const { now, status, drainingSince = now.wall } = draft.world;
  // After `renewed`, the task has only waited for its order to stop. That time is no part of the drain.
  const agoMs = status.renewed === true ? 0 : Math.max(0, now.wall - drainingSince);
  const start = { monotonic: now.monotonic - agoMs, wall: now.wall - agoMs };
  update(draft, { start }, { kind: "store start" });
}

function drainTimeoutMs({ task, status }: StopWorld): number {
  const timeoutMs = drainTimeoutMsOf(task);
  return status.unhealthy === true ? Math.min(timeoutMs, UNHEALTHY_DRAIN_MS_MAX) : timeoutMs;
}

function elapsedMs({ state, world: { now } }: Omit<Draft, "effects">): number {
  return now.monotonic - (state.start ?? now).monotonic;
}

function leftMs(draft: Draft): number {
  return Math.max(0, drainTimeoutMs(draft.world) - elapsedMs(draft));
}

function update(draft: Draft, changes: Partial<StopState>, ...effects: StopEffect[]): void {
  draft.state = { ...draft.state, ...changes };
  draft.effects.push(...effects);
}
