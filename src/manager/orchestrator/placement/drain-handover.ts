/**
 * Decides when a task that has to leave its node is stopped. On a live node it stops first, unless it is the last one that
 * serves or its service has the order start-first (docs/internals/decisions/0007). On an absent node it is kept, since the
 * node may return before the successor runs (docs/internals/decisions/0018).
 */

import { onceForEach } from "../../../base/data/memo.ts";
import { presenceIn } from "../../../shared/cluster/nodes/node-state.ts";
import {
  isJob,
  isTaskStateAtLeast,
  type Node,
  type Task,
} from "../../../shared/cluster/objects.ts";
import { targetPortsOf } from "../../../shared/cluster/ports/target-ports.ts";
import { isStopFirst } from "../../../shared/cluster/services/update-config.ts";
import { keepsData } from "../../../shared/cluster/tasks/failover.ts";
import { isServing, isWanted, phaseOf } from "../../../shared/cluster/tasks/task-lifecycle.ts";
import type { ServiceContext, SlotContext } from "../service-context.ts";
import { isRefusalFinal, lacksAddress } from "../updates/missing-room.ts";
import { mayReclaimSlotIn } from "./failover.ts";

/** After this the task is stopped, even if its successor does not run. */
export const HANDOVER_MS_MAX = 60_000;
/** The limit while the successor's image is pulled. A large image takes minutes, but a drain has to end. */
export const PULL_MS_MAX = 600_000;

/** The next step for a task that has to leave. */
export type Handover =
  /** It stops first, and its successor is created. */
  | "stop first"
  /** It stops: its successor runs, or is not worth waiting for. */
  | "stop"
  /** It continues, and its successor is created. */
  | "start first"
  /** It continues until its successor runs. */
  | "wait";

/** `wanted` has the task, and the tasks of its slot that could take its place. */
export function handoverOf(context: SlotContext, task: Task, wanted: readonly Task[]): Handover {
  const { nodes, service } = context;
  const { mustLeave } = context.rules;
  const mayComeBack = (each: Task) =>
    each.status.state === "running" && presenceIn(nodes, each) === "absent" && !isJob(service.spec);
  const canGoOn = (each: Task) =>
    canServeBesideSuccessor(each, nodes) &&
    (!isStopFirst(service) || each.id === lastServing(context)[0]?.id);
  // An unhealthy task is about to end anyway.
  const isUnhealthy = ({ status }: Task) => status.unhealthy === true;
  const staying = wanted.filter((other) => !mustLeave(other) && !isUnhealthy(other));
  if (staying.length === 0) {
    // If no task of the slot may stay, as when a successor's node is drained too, one is kept and replaced again.
    const leaving = wanted
      .filter(mustLeave)
      .toSorted((a, b) => Number(isUnhealthy(a)) - Number(isUnhealthy(b)));
    const original = leaving.find((each) => mayReclaimSlotIn(context, each));
    const serving = original ?? leaving.find(canGoOn) ?? leaving.find(mayComeBack);
    if (task !== (serving ?? leaving[0])) return "stop";
    return serving === undefined ? "stop first" : "start first";
  }
  if (mayReclaimSlotIn(context, task)) return "wait";
  if (staying.some(({ status }) => status.state === "running")) return "stop";
  if (mayComeBack(task)) return "wait";
  if (!canGoOn(task)) return "stop";
  const coming = staying.filter((other) => mayGetNode(context, other));
  return coming.length === 0 || hasHandoverTimedOut(context, task, coming) ? "stop" : "wait";
}

/**
 * Whether a leaving task of a global service is the last one that serves. It then continues until a staying task
 * serves, because it has no successor on another node.
 */
export function isLastToServe(
  context: ServiceContext,
  task: Task,
  staying: readonly Task[],
): boolean {
  const { nodes } = context;
  const coming = staying.filter(
    (other) => presenceIn(nodes, other) !== "absent" && !lacksAddress(other),
  );
  if (coming.length === 0 || coming.some((other) => isServing(other, nodes))) return false;
  if (!canServeBesideSuccessor(task, nodes)) return false;
  return !hasHandoverTimedOut(context, task, coming);
}

/**
 * Whether a node may take the task. If a node has changed since the task was refused, the scheduler may still place it.
 */
function mayGetNode(context: ServiceContext, task: Task): boolean {
  const hasChanged = ({ version }: Node) => version.index > task.version.index;
  if (!isRefusalFinal(context, task)) return true;
  return !lacksAddress(task) && [...context.nodes.values()].some(hasChanged);
}

/** The service's serving tasks, if all of them have to leave. The first one keeps the service reachable. */
const lastServing = onceForEach(({ tasks, nodes, rules }: SlotContext): readonly Task[] => {
  const serving = tasks
    .filter((task) => isWanted(task) && isServing(task, nodes))
    .filter(({ status }) => status.interrupted !== true && status.findings?.paused !== true);
  return serving.every(rules.mustLeave) ? serving : [];
});

/** Whether the task is the last to serve, and cannot run beside its successor. It continues until another replica serves. */
export function awaitsOtherReplica(context: SlotContext, last: Task): boolean {
  const { tasks, rules } = context;
  const [first, second] = lastServing(context);
  if (last !== first || last.networksAttachments.length === 0 || canRunTwice(last)) return false;
  // The task on the global service's next node would write the same files.
  if (last.slot === undefined && last.orchestration?.database === "shared") return false;
  if (second !== undefined) return true;
  const coming = tasks.filter(
    (task) => isWanted(task) && !rules.mustLeave(task) && mayGetNode(context, task),
  );
  return coming.length > 0 && !hasHandoverTimedOut(context, last, coming);
}

/** Whether the task has waited long enough for these successors. */
function hasHandoverTimedOut(
  { nodes, deadlines, service }: ServiceContext,
  task: Task,
  coming: readonly Task[],
): boolean {
  const isPulling = coming.some(({ status }) => status.state === "preparing");
  // The earliest known reason to leave. Each later successor has its own time.
  const reasons = [service.updatedAt, nodes.get(task.nodeID ?? "")?.updatedAt ?? ""];
  const reasonMs = Math.max(...reasons.map((time) => Date.parse(time) || 0));
  const times = coming.map((other) => {
    const { createdAt, updatedAt, status, orchestration } = other;
    if (phaseOf(other) === "exited" || orchestration?.origin === "restart") return reasonMs;
    return Date.parse(isTaskStateAtLeast(status.state, "ready") ? updatedAt : createdAt);
  });
  return deadlines.reached(task.id, Math.max(...times), isPulling ? PULL_MS_MAX : HANDOVER_MS_MAX);
}

/**
 * Whether two copies of the task can run at once: clients reach it through the mesh, and it uses neither a port nor
 * data of its host. A job would do its work twice.
 */
function canRunTwice(task: Task): boolean {
  if (task.jobIteration !== undefined) return false;
  const { spec } = task;
  const ports = targetPortsOf(task);
  const isInMesh = ports.some(({ publishMode }) => publishMode === "ingress");
  return isInMesh && !ports.some(({ publishMode }) => publishMode === "host") && !keepsData(spec);
}

function canServeBesideSuccessor(task: Task, nodes: ReadonlyMap<string, Node>): boolean {
  return (
    canRunTwice(task) && task.status.state === "running" && presenceIn(nodes, task) === "present"
  );
}
