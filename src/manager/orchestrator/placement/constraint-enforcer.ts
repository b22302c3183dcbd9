/**
 * Decides whether a task may stay after its node has changed. Otherwise it leaves as from a drained node, and keeps its
 * address and ports until its container is gone.
 */

import { onceForEach } from "../../../base/data/memo.ts";
import { meetsExpressions } from "../../../shared/cluster/nodes/constraints.ts";
import { stillOffers } from "../../../shared/cluster/nodes/generic-resources.ts";
import type {
  GenericResource,
  Node,
  Resources,
  Service,
  Task,
} from "../../../shared/cluster/objects.ts";
import { isInPhase } from "../../../shared/cluster/tasks/task-lifecycle.ts";
import { byAge } from "../slots/slots.ts";

/** `others` returns all tasks of the node. */
export function stillFitsNode(
  task: Task,
  service: Service,
  node: Node,
  others: () => readonly Task[],
): boolean {
  // A paused node keeps its tasks. A node without a description has not reported its resources yet.
  if (node.spec.availability !== "active" || node.description === undefined) return true;
  // A constraint that was removed from the service does not apply any more, though its tasks were not replaced.
  const placements = [task.spec.placement, service.spec.taskTemplate.placement];
  if (!placements.some((each) => meetsExpressions(each?.constraints, node))) return false;
  return !isReserving(task) || !crowdedOut(node)(others()).has(task.id);
}

/**
 * If a node has fewer resources than before, the newest tasks leave until the others fit. Computed once for all tasks
 * of a node.
 */
const crowdedOut = onceForEach(({ description }: Node) =>
  onceForEach((tasks: readonly Task[]): ReadonlySet<string> => {
    const isHere = (each: Task) => isInPhase(each, "starting", "running");
    const here = tasks.filter(isReserving).filter(isHere);
    const resources = description?.resources ?? {};
    // If all tasks fit in one order, they fit in any order.
    if (withoutRoom(here, resources).length === 0) return new Set();
    return new Set(withoutRoom(here.sort(byAge), resources).map(({ id }) => id));
  }),
);

/** The tasks that do not fit after the earlier ones. */
function withoutRoom(tasks: readonly Task[], resources: Resources): readonly Task[] {
  const left = { cpus: resources.nanoCPUs ?? 0, memory: resources.memoryBytes ?? 0 };
  const used: GenericResource[] = [];
  return tasks.filter(({ spec, assignedGenericResources: assigned = [] }) => {
    const { nanoCPUs = 0, memoryBytes = 0 } = spec.resources?.reservations ?? {};
    if (nanoCPUs > left.cpus || memoryBytes > left.memory) return true;
    if (!stillOffers(resources.genericResources ?? [], used, assigned)) return true;
    used.push(...assigned);
    left.cpus -= nanoCPUs;
    left.memory -= memoryBytes;
    return false;
  });
}

function isReserving({ spec, assignedGenericResources = [] }: Task): boolean {
  const { nanoCPUs = 0, memoryBytes = 0 } = spec.resources?.reservations ?? {};
  return nanoCPUs > 0 || memoryBytes > 0 || assignedGenericResources.length > 0;
}
