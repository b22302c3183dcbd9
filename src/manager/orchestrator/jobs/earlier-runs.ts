/** Finds the tasks that must end before a job's task starts, so that two runs do not overlap. Pure. */
import { onceForEach } from "../../../base/data/memo.ts";
import { presenceIn } from "../../../shared/cluster/nodes/node-state.ts";
import type { Task } from "../../../shared/cluster/objects.ts";
import { awaitsNode } from "../../../shared/cluster/tasks/failover.ts";
import { isInPhase, isPrepared, isWanted } from "../../../shared/cluster/tasks/task-lifecycle.ts";
import type { ServiceContext } from "../service-context.ts";
import { slotKeyOf } from "../slots/slots.ts";
import { blocksSuccessor } from "../slots/starts.ts";
import { allowsOverlap } from "./scheduled-runs.ts";

type JobContext = Pick<ServiceContext, "service" | "nodes" | "tasksOfNode">;

/** The earlier tasks whose end no node has reported. */
export interface EarlierRuns {
  /** These may still run, and the new task waits for them. */
  readonly awaited: readonly Task[];
  /** Whether others were given up with their absent node. */
  readonly hasLost: boolean;
}

const NONE: EarlierRuns = { awaited: [], hasLost: false };

/**
 * Returns a function that finds them for any task of the present run. A replicated job's run waits for all tasks of
 * earlier runs. A global job's task waits only for those of its node.
 */
export function earlierRuns(
  context: JobContext,
  tasks: readonly Task[],
): (task: Task) => EarlierRuns {
  const { service } = context;
  const isPast = (task: Task) => task.jobIteration !== service.jobStatus?.jobIteration;
  const own = tasks.filter(
    (task) =>
      isInPhase(task, "starting", "running", "stopping") && (isPast(task) || !isWanted(task)),
  );
  const counted = allowsOverlap(service) ? own.filter((task) => !isPast(task)) : own;
  const earlier = [...counted, ...namesakes(context)];
  if (earlier.length === 0) return () => NONE;
  const concernsAll = (task: Task) =>
    task.slot !== undefined && (isPast(task) || task.serviceID !== service.id);
  const common = judged(context, earlier.filter(concernsAll));
  const bySlot = Map.groupBy(
    earlier.filter((task) => !concernsAll(task)),
    slotKeyOf,
  );
  return (task) => {
    const ofSlot = bySlot.get(slotKeyOf(task));
    if (ofSlot === undefined) return common;
    const { awaited, hasLost } = judged(context, ofSlot);
    return { awaited: [...awaited, ...common.awaited], hasLost: hasLost || common.hasLost };
  };
}

/**
 * Whether the task may start. Beside a lost task it must be able to start at once. Otherwise it could start much later,
 * when that task's node has returned.
 */
export function mayStart({ nodes }: JobContext, task: Task, earlier: EarlierRuns): boolean {
  if (earlier.awaited.length > 0) return false;
  return !earlier.hasLost || (isPrepared(task) && presenceIn(nodes, task) !== "absent");
}

function judged({ nodes }: JobContext, tasks: readonly Task[]): EarlierRuns {
  const awaited = tasks.filter(
    (task) => awaitsNode(task, nodes.get(task.nodeID ?? "")) || blocksSuccessor(task, nodes),
  );
  return { awaited, hasLost: awaited.length < tasks.length };
}

/** The stopping tasks of a removed job with this name, as after `stack rm` and a new deploy. */
function namesakes({ service, nodes, tasksOfNode }: JobContext): readonly Task[] {
  return [...nodes.keys()]
    .flatMap((nodeID) => removedJobTasks(tasksOfNode(nodeID)))
    .filter((task) => task.serviceID !== service.id && blocksSuccessor(task, nodes))
    .filter((task) => task.serviceAnnotations.name === service.spec.name);
}

const removedJobTasks = onceForEach((tasks: readonly Task[]) =>
  tasks.filter((task) => task.jobIteration !== undefined && task.desiredState === "remove"),
);
