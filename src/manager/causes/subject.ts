/** One service with its tasks, as all finders of causes see it. */
import { meetsExpressions } from "../../shared/cluster/nodes/constraints.ts";
import { canHostTasks, presenceOf } from "../../shared/cluster/nodes/node-state.ts";
import type { Node, Service, Task } from "../../shared/cluster/objects.ts";
import { isWanted } from "../../shared/cluster/tasks/task-lifecycle.ts";
import { type Slot, slotsOf } from "../orchestrator/slots/slots.ts";
import type { Snapshot } from "../store/store.ts";
import { type Cause, cause } from "./cause.ts";

export interface Subject {
  readonly snapshot: Snapshot;
  readonly nowMs: number;
  readonly service: Service;
  /** A job has only those of its present iteration. */
  readonly slots: readonly Slot[];
  /** The tasks that should run. */
  readonly wanted: readonly Task[];
  /** The wanted tasks that run on a node that is not away. */
  readonly running: readonly Task[];
}

export function subjectOf(snapshot: Snapshot, service: Service, nowMs: number): Subject {
  const all = snapshot.tasksOfService(service.id);
  const iteration = service.jobStatus?.jobIteration;
  const tasks =
    iteration === undefined ? all : all.filter(({ jobIteration }) => jobIteration === iteration);
  const wanted = tasks.filter(isWanted);
  const running = wanted.filter(
    (task) =>
      task.status.state === "running" && presenceOf(task, nodeOf(snapshot, task)) === "present",
  );
  const slots = slotsOf(tasks).filter((slot) => !isHistory(snapshot, service, slot));
  return { snapshot, nowMs, service, slots, wanted, running };
}

/** Whether the slot is that of a node on which a global service runs no task any more. */
function isHistory(snapshot: Snapshot, { spec }: Service, { slotOrNode, wanted }: Slot): boolean {
  if (wanted.length > 0 || !("nodeID" in slotOrNode)) return false;
  const node = snapshot.get("node", slotOrNode.nodeID);
  return (
    node === undefined ||
    !canHostTasks(node) ||
    !meetsExpressions(spec.taskTemplate.placement?.constraints, node)
  );
}

export function nodeOf(snapshot: Snapshot, { nodeID }: Task): Node | undefined {
  return nodeID === undefined ? undefined : snapshot.get("node", nodeID);
}

/** The fields by which a cause names tasks and their nodes. */
export function concerning(tasks: readonly Task[]) {
  return {
    taskIDs: tasks.map(({ id }) => id),
    nodeIDs: [...new Set(tasks.flatMap(({ nodeID }) => nodeID ?? []))],
  };
}

export function isGlobal({ spec: { mode } }: Service): boolean {
  return mode.global !== undefined || mode.globalJob !== undefined;
}

/** Whether the service has no task, and its constraints exclude all nodes. */
export function isMeantForNoNode({ snapshot, service, slots }: Subject): boolean {
  const { constraints } = service.spec.taskTemplate.placement ?? {};
  return (
    slots.length === 0 && !snapshot.list("node").some((node) => meetsExpressions(constraints, node))
  );
}

/** A cause as one task has it. */
export type TaskCause = Omit<Cause, "taskIDs" | "nodeIDs" | "ports">;

/** One cause for all tasks with the same problem. */
export function merged(
  tasks: readonly Task[],
  judge: (task: Task) => TaskCause | undefined,
): readonly Cause[] {
  const judged = tasks.flatMap((task) => {
    const found = judge(task);
    return found === undefined ? [] : [{ task, found }];
  });
  const groups = Map.groupBy(judged, ({ found }) => `${found.severity} ${found.problem}`);
  return Array.from(groups.values(), (group) =>
    cause({ ...(group[0]?.found as TaskCause), ...concerning(group.map(({ task }) => task)) }),
  );
}
