/** What the client of `weft run` has to know about its task. Pure. */

import { defined } from "../../base/data/defined.ts";
import { shownPresenceOf } from "../../shared/cluster/nodes/node-state.ts";
import { isTerminal, type Task } from "../../shared/cluster/objects.ts";
import { isPlainExit } from "../../shared/cluster/stored-texts.ts";
import { isWanted } from "../../shared/cluster/tasks/task-lifecycle.ts";
import { waitOf } from "../causes/tasks/task-waits.ts";
import { writersBeside } from "../orchestrator/placement/one-off-writers.ts";
import type { Snapshot } from "../store/store.ts";

export type OneOffState =
  /** The node prepares the task. `wait` is present if a step takes long. */
  | { readonly kind: "preparing"; readonly wait?: string }
  /** The container exists, so the client can attach to it. */
  | { readonly kind: "prepared" }
  | { readonly kind: "started" }
  | { readonly kind: "exited"; readonly exitCode: number }
  /** The command has not run, or not to its own end. A missing program has an exit code all the same. */
  | { readonly kind: "failed"; readonly error: string; readonly exitCode?: number };

export function oneOffStateOf(snapshot: Snapshot, task: Task, nowMs: number): OneOffState {
  const { state, err, message, containerStatus } = task.status;
  const exitCode = containerStatus?.exitCode;
  if (state === "complete" || (state === "failed" && isPlainExit(exitCode ?? 0, err)))
    return { kind: "exited", exitCode: exitCode ?? 0 };
  if (isTerminal(state))
    return {
      kind: "failed",
      error: err ?? message,
      ...defined({ exitCode: exitCode || undefined }),
    };
  if (!isWanted(task)) return { kind: "failed", error: "the task was stopped" };
  if (shownPresenceOf(task, snapshot.get("node", task.nodeID ?? "")) !== "present")
    return { kind: "failed", error: "the task's node has failed" };
  if ((state === "new" || state === "pending") && err !== undefined)
    return { kind: "failed", error: err };
  if (state === "ready" && task.desiredState === "ready") return preparedState(snapshot, task);
  if (state === "running") return { kind: "started" };
  return { kind: "preparing", ...defined({ wait: waitOf(task, nowMs) }) };
}

/**
 * The state of a task whose container exists. The node has reported the image's `VOLUME`s by now, which the plan may have
 * lacked.
 */
function preparedState(snapshot: Snapshot, task: Task): OneOffState {
  const writers = writersBeside(snapshot, task);
  const running = writers.find((writer) => isWanted(writer.task));
  if (running !== undefined)
    return {
      kind: "failed",
      error: `another task has begun to write ${running.mount.target}. Try again`,
    };
  return writers.length === 0
    ? { kind: "prepared" }
    : { kind: "preparing", wait: "waits for an earlier task to stop" };
}
