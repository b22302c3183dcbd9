/** How a task is shown: one symbol and one word for each look, so that colour is never needed. Pure. */
import type { OverviewTask } from "../../../daemon/api/weft/overview-answer.ts";
import { HISTORY_STEP_MS } from "../../../shared/mesh/traffic-history.ts";
import type { Carried, TrafficStep } from "../ui-state.ts";

export type TaskLook = "running" | "starting" | "draining" | "failed" | "ended";

export const SYMBOLS: Readonly<Record<TaskLook, string>> = {
  running: "●",
  starting: "◔",
  draining: "◐",
  failed: "✕",
  ended: "–",
};

export function lookOf({ State, DesiredState }: OverviewTask): TaskLook {
  if (State === "failed" || State === "rejected" || State === "orphaned") return "failed";
  if (State === "complete" || State === "shutdown" || State === "remove") return "ended";
  if (DesiredState === "shutdown" || DesiredState === "remove") return "draining";
  return State === "running" ? "running" : "starting";
}

/** A failure stays on the map for a minute, ended tasks leave it at once. */
const FAILURE_MS_SHOWN = 60_000;

export function isOnMap(task: OverviewTask, now: number): boolean {
  const look = lookOf(task);
  if (look === "ended") return false;
  return look !== "failed" || now - Date.parse(task.Since) < FAILURE_MS_SHOWN;
}

/** How many tasks have "failed" or "ended" in each step, in the form in which charts take traffic. */
export function endedTasks(tasks: readonly OverviewTask[]): readonly TrafficStep[] {
  const steps = new Map<number, Record<string, Carried>>();
  for (const task of tasks) {
    const look = lookOf(task);
    if (look !== "failed" && look !== "ended") continue;
    const since = Date.parse(task.Since);
    const at = since - (since % HISTORY_STEP_MS);
    const counts = steps.get(at) ?? {};
    counts[look] = [(counts[look]?.[0] ?? 0) + 1, 0];
    steps.set(at, counts);
  }
  return Array.from(steps, ([at, ports]) => ({ at, ports }));
}
