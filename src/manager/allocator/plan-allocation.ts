/**
 * Plans all allocations from a snapshot: waiting successors first, then nodes, services, tasks, and users' own
 * containers. An object that cannot be allocated is planned again when another object releases something.
 */
import type { Attachment, Node, Service, Task } from "../../shared/cluster/objects.ts";
import type { Snapshot } from "../store/store.ts";
import type { Progress } from "./backlog.ts";
import { type NetworkCursors, NetworkPools } from "./network-pools.ts";
import { planAttachments } from "./plan-attachments.ts";
import { planEndpoints } from "./plan-endpoints.ts";
import { planNodes } from "./plan-nodes.ts";
import { planPublishedLater, planSuccessors, planTasks } from "./plan-tasks.ts";
import { type PortCursors, PortSpace } from "./ports.ts";
import { Problems } from "./problems.ts";
import type { UsageView } from "./usage.ts";

/** The positions at which the next pass continues its round-robin searches. */
export interface AllocationCursors {
  readonly networks?: NetworkCursors;
  readonly ports?: PortCursors;
}

export interface AllocationPlan {
  readonly services: readonly Service[];
  readonly nodes: readonly Node[];
  readonly tasks: readonly Task[];
  readonly attachments: readonly Attachment[];
  readonly cursors: AllocationCursors;
  readonly progress: Progress;
  /** Failed allocations, each with the name of its service or node. */
  readonly problems: readonly string[];
  /** Whether new tasks are left for the next pass. */
  readonly hasMore: boolean;
}

/**
 * Changes none of its arguments. `usage` must have followed the snapshot. An object that cannot be planned gets the error
 * as its reason, and the others continue.
 */
export function planAllocation(
  snapshot: Snapshot,
  usage: UsageView,
  cursors: AllocationCursors,
  now: string,
  isOutOfTime: () => boolean = () => false,
): AllocationPlan {
  const { backlog } = usage;
  const problems = new Problems(usage.problems);
  const pools = new NetworkPools(snapshot, cursors.networks ?? {}, usage);
  const ports = new PortSpace(snapshot, cursors.ports, usage);
  const pass = { backlog, now, isOutOfTime, problems };
  const successors = planSuccessors(snapshot, pools, pass);
  const placed = new Set<string>(successors.map(({ id }) => id));
  const due = backlog.dueTasks.filter((id) => !placed.has(id));
  const { nodes, mustCheckNodes } = planNodes(snapshot, pools, backlog, problems);
  const { endpoints, examined } = planEndpoints(snapshot, pools, ports, pass);
  const allocated = planTasks(snapshot, pools, { ...pass, due, endpoints });
  const { tasks: published, unfinishedServices } = planPublishedLater(snapshot, endpoints);
  const tasks = [...successors, ...allocated.tasks, ...published];
  const attachments = planAttachments(snapshot, pools);
  const services = [...endpoints.values()].flatMap(({ service, result }) => {
    const endpoint = result.kind === "endpoint" ? result.endpoint : result.remainder;
    return endpoint === undefined || endpoint === service.endpoint ? [] : { ...service, endpoint };
  });
  return {
    services,
    nodes,
    tasks,
    attachments,
    problems: problems.texts,
    hasMore:
      allocated.hasMore ||
      unfinishedServices.length > 0 ||
      endpoints.size < backlog.servicesToCheck.size,
    cursors: { ports: ports.cursors, networks: pools.cursors },
    progress: {
      services: examined,
      unfinishedServices,
      dueTasks: [...placed, ...allocated.retried],
      mustCheckNodes,
    },
  };
}
