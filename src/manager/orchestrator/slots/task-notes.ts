/** Records on each task what later plans need to know. A note starts and stops nothing. */

import { withServiceLabels } from "../../../shared/cluster/labels/label-copies.ts";
import { presenceIn } from "../../../shared/cluster/nodes/node-state.ts";
import type { Task } from "../../../shared/cluster/objects.ts";
import { isWanted, phaseOf } from "../../../shared/cluster/tasks/task-lifecycle.ts";
import { noteDatabase } from "../placement/databases.ts";
import type { ServiceContext } from "../service-context.ts";
import { noteAwaitedPorts } from "../updates/awaited-ports.ts";
import { isMonitored } from "../updates/proof.ts";
import { changedTasks, isCanary, isCompleteJob, isOnTrial } from "./slots.ts";

/** A node that has returned reports the state of its tasks within this time. */
const RETURN_MS_MAX = 60_000;

export function withNotes(context: ServiceContext, tasks: readonly Task[]): readonly Task[] {
  const noted = changedTasks(tasks, (task) =>
    noteRunning(context, noteAway(context, noteLabels(context, task))),
  );
  return noteAwaitedPorts(context, noteDatabase(context, noted));
}

/** Copies the service's labels for Weft. They apply at once and replace no task. */
function noteLabels({ service }: ServiceContext, task: Task): Task {
  if (phaseOf(task) === "history") return task;
  const { serviceAnnotations } = task;
  const labels = withServiceLabels(serviceAnnotations.labels, service.spec.labels);
  if (labels === serviceAnnotations.labels) return task;
  return { ...task, serviceAnnotations: { ...serviceAnnotations, labels } };
}

/** Marks a task whose node is away. The mark is removed after the task has run for a while on the returned node. */
function noteAway({ nodes, deadlines }: ServiceContext, task: Task): Task {
  if (!isWanted(task) || isCompleteJob(task)) return task;
  const { orchestration } = task;
  const isAbsent = presenceIn(nodes, task) === "absent";
  if (orchestration?.wasAway !== true)
    return isAbsent ? { ...task, orchestration: { ...orchestration, wasAway: true } } : task;
  const node = nodes.get(task.nodeID ?? "");
  if (isAbsent || phaseOf(task) === "exited" || node === undefined) return task;
  if (!deadlines.reached(task.id, Date.parse(node.updatedAt), RETURN_MS_MAX)) return task;
  const { wasAway: _wasAway, ...rest } = orchestration;
  return { ...task, orchestration: rest };
}

/** Records when a task was first seen running, if a monitoring time or an update's delay begins then. */
function noteRunning(context: ServiceContext, task: Task): Task {
  const { orchestration } = task;
  if (task.status.state !== "running" || orchestration?.runningAt !== undefined || isCanary(task))
    return task;
  // An update also reaches nodes that return after its end, and keeps its delay there.
  const isTimed =
    isMonitored(context, task) || isOnTrial(task) || orchestration?.origin === "update";
  return isTimed
    ? { ...task, orchestration: { ...orchestration, runningAt: context.deadlines.now } }
    : task;
}
