/** Counts of restarts and failures. Each task carries those of its slot, so they outlive the task history. */
import { defined } from "../../base/data/defined.ts";
import { millisecondsOf } from "../../base/text/duration.ts";
import type { Orchestration, Task, TaskSpec } from "../../shared/cluster/objects.ts";
import type { ServiceContext } from "./service-context.ts";
import { slotsOf } from "./slots.ts";

/** A task that lives this long ends a series of failures. */
const SERIES_END_MS = 10 * 60_000;

/** A program that exits with 0 and has such a restart delay is meant to run periodically. */
const PERIOD_MS_MIN = 60_000;

type Counts = Pick<Orchestration, "restartCount" | "failures">;

/** How often the task's slot was restarted before this task. */
export function restartsOfTask({ orchestration }: Task): number {
  return orchestration?.restartCount ?? 0;
}

/** The sum over the slots of one service. It falls when the service is updated or shrinks. */
export function restartsOfService(tasks: readonly Task[]): number {
  return slotsOf(tasks).reduce((sum, slot) => sum + restartsOfTask(slot.tasks.at(-1) as Task), 0);
}

/** Whether an ended task should have continued. Tasks that were stopped from outside did not fail. */
export function hasFailed({ status, spec, jobIteration }: Task): boolean {
  if (status.interrupted === true) return false;
  if (status.state !== "complete") return status.state === "failed" || status.state === "rejected";
  const { condition = "any" } = spec.restartPolicy ?? {};
  return jobIteration === undefined && condition === "any" && !isPeriodic(spec);
}

export function isPeriodic({ restartPolicy }: TaskSpec): boolean {
  return millisecondsOf(restartPolicy?.delay ?? 0) >= PERIOD_MS_MIN;
}

/** When the task was to start, by the managers' clock. */
export function dueMsOf({ orchestration, createdAt }: Task): number {
  return Date.parse(orchestration?.notBefore ?? createdAt);
}

/** The counts for a successor that is no restart. A new version of the spec begins with none. */
export function keptCounts({ service }: ServiceContext, task: Task): Counts {
  if (task.specVersion.index !== service.specVersion.index) return {};
  const { restartCount, failures } = task.orchestration ?? {};
  return defined({ restartCount, failures });
}

/** The counts for the successor of an ended task. */
export function countsAfter(context: ServiceContext, task: Task): Counts {
  const { restartCount = 0, failures } = keptCounts(context, task);
  if (!hasFailed(task)) return { restartCount: restartCount + 1 };
  const lifeMs = Math.max(0, context.deadlines.nowMs - dueMsOf(task));
  const before = lifeMs < SERIES_END_MS ? (failures?.inRow ?? 0) : 0;
  return { restartCount: restartCount + 1, failures: { inRow: before + 1, lastLifeMs: lifeMs } };
}
