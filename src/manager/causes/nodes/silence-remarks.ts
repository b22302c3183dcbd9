/** Remarks on recent silences of nodes, which are over or have no effect any more. Pure. */
import type { Node, Task } from "../../../shared/cluster/objects.ts";
import { isWanted } from "../../../shared/cluster/tasks/task-lifecycle.ts";
import { type Cause, cause } from "../cause.ts";
import { concerning } from "../subject.ts";
import { nodeName, slotName, someOf } from "../words.ts";

/** An older silence or replacement gets no remark. `docker service ps` still shows the replaced task's cause. */
const RECENT_MS = 3_600_000;

/** Why the task has made way for a replacement on another node, if its node's absence is the cause. */
export function absenceOf(task: Task): string | undefined {
  return isWanted(task) ? undefined : task.orchestration?.absence;
}

export function replacementRemarks(tasks: readonly Task[], nowMs: number): readonly Cause[] {
  const replaced = tasks.filter(
    (task) => absenceOf(task) !== undefined && isRecent(task.updatedAt, nowMs),
  );
  return Array.from(Map.groupBy(replaced, absenceOf), ([absence, group]) =>
    cause({
      kind: "node-down",
      severity: "warning",
      harm: "none",
      problem: `${absence}, so Weft replaced ${someOf(group.map(slotName).sort())}`,
      fix: "",
      ...concerning(group),
    }),
  );
}

export function silenceRemarks(nodes: readonly Node[], nowMs: number): readonly string[] {
  return nodes.flatMap((node) => {
    const recent = (node.silences ?? []).filter(({ endedAt }) => isRecent(endedAt, nowMs));
    if (recent.length === 0) return [];
    const lengths = recent.map(({ ms }) => `${Math.round(ms / 1_000)} s`).join(", ");
    return `within the last hour, ${nodeName(node)} was silent for a short time (${lengths}). Its host may have paused, or lost its link`;
  });
}

function isRecent(time: string, nowMs: number): boolean {
  return nowMs - Date.parse(time) < RECENT_MS;
}
