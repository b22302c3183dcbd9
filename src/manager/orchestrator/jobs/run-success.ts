/** Records the last successful run of a job with a schedule. The tasks cannot show it, because their history is short. */
import { defined } from "../../../base/data/defined.ts";
import type { RunSuccess, Service, Task } from "../../../shared/cluster/objects.ts";
import { scheduleOf } from "../../../shared/cluster/services/schedule.ts";
import { isWanted } from "../../../shared/cluster/tasks/task-lifecycle.ts";
import { takesGlobalTask } from "../placement/global.ts";
import type { ServiceContext } from "../service-context.ts";

/** The planned service with its record, given the tasks from before the plan. */
export function successStep(
  context: ServiceContext,
  tasks: readonly Task[],
  planned: Service,
): Service {
  const { jobStatus, spec } = context.service;
  if (jobStatus?.schedule === undefined || planned.jobStatus === undefined) return planned;
  const success = newSuccess(context, tasks);
  const dueMs = scheduleOf(spec.labels).nextAfter(Date.parse(jobStatus.schedule.handledUntil));
  const due = dueMs <= context.deadlines.nowMs ? new Date(dueMs).toISOString() : undefined;
  const dueSince = success === undefined ? (jobStatus.dueSince ?? due) : due;
  if (success === undefined && dueSince === jobStatus.dueSince) return planned;
  const { dueSince: _dueSince, ...rest } = planned.jobStatus;
  return { ...planned, jobStatus: { ...rest, ...defined({ dueSince, lastSuccess: success }) } };
}

/**
 * A complete task of an earlier run is wanted only until the next plan. Later that run is not judged again, because its
 * failed tasks may be deleted.
 */
function newSuccess(context: ServiceContext, tasks: readonly Task[]): RunSuccess | undefined {
  const known = context.service.jobStatus?.lastSuccess?.jobIteration ?? -1;
  const runs = Map.groupBy(tasks, (task) => task.jobIteration ?? -1);
  for (const [jobIteration, run] of [...runs].toSorted(([a], [b]) => b - a)) {
    const done = run.filter((task) => task.status.state === "complete");
    if (jobIteration <= known || !done.some(isWanted) || !coversWholeRun(context, done)) continue;
    const endMs = done.reduce((ms, { status }) => Math.max(ms, Date.parse(status.timestamp)), 0);
    return { jobIteration, at: new Date(endMs).toISOString() };
  }
  return undefined;
}

/** A global job owes no task to a node that is away, paused or drained. */
function coversWholeRun(context: ServiceContext, done: readonly Task[]): boolean {
  const { replicatedJob } = context.service.spec.mode;
  if (replicatedJob !== undefined) {
    return new Set(done.map(({ slot }) => slot)).size >= (replicatedJob.totalCompletions ?? 0);
  }
  const nodeIDs = new Set(done.map(({ nodeID }) => nodeID));
  return [...context.nodes.values()].every(
    (node) => nodeIDs.has(node.id) || !takesGlobalTask(context, node),
  );
}
