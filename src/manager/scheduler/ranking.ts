/** What makes one node better than another for a task. The scheduler and the rebalancer share it. */
import { attributeOf } from "../../shared/cluster/nodes/constraints.ts";
import type { Node, TaskSpec } from "../../shared/cluster/objects.ts";
import type { NodeInfo } from "./node-info.ts";

/** The node's value for each `spread` preference. A missing label is also a value. */
export function spreadValuesOf({ placement }: TaskSpec, node: Node): readonly string[] {
  const preferences = placement?.preferences ?? [];
  return preferences.map(({ spread }) => attributeOf(spread.spreadDescriptor, node) ?? "");
}

/** Negative if `a` has fewer tasks of the service, or as many and fewer tasks in total. */
export function compareLoads(serviceID: string, a: NodeInfo, b: NodeInfo): number {
  return a.tasksOfService(serviceID) - b.tasksOfService(serviceID) || a.tasks - b.tasks;
}
