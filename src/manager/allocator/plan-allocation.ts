/**
 * Plans all allocations from a snapshot: waiting successors first, then nodes, services, tasks, and users' own
 * containers. An object that cannot be allocated is planned again when another object releases something.
 */
import type { Attachment, Node, Service, Task } from "../../shared/cluster/objects.ts";
import type { Snapshot } from "../store/store.ts";
import { type NetworkCursors, NetworkPools } from "./network-pools.ts";
import { planAttachments } from "./plan-attachments.ts";
import { planEndpoints } from "./plan-endpoints.ts";
import { planNodes } from "./plan-nodes.ts";
import { planPublishedLater, planSuccessors, planTasks } from "./plan-tasks.ts";
import { type PortCursors, PortSpace } from "./ports.ts";
import { Problems } from "./problems.ts";
import { Usage } from "./usage.ts";

/**
 * The state that a pass leaves for the next one. The next pass continues the round-robin searches, and reads only
 * changed objects.
 */
export interface AllocationCursors {
  readonly networks?: NetworkCursors;
  readonly ports?: PortCursors;
  /** Absent after a pass that was not written, so that the next one reads everything. */
  readonly usage?: Usage;
}

export interface AllocationPlan {
  readonly services: readonly Service[];
  readonly nodes: readonly Node[];
  readonly tasks: readonly Task[];
  readonly attachments: readonly Attachment[];
  readonly cursors: AllocationCursors;
  /** Failed allocations, each with the name of its service or node. */
  readonly problems: readonly string[];
  /** Whether new tasks are left for the next pass. */
  readonly hasMore: boolean;
}

/** An object that cannot be planned gets the error as its reason, and the others continue. */
export function planAllocation(
  snapshot: Snapshot,
  cursors: AllocationCursors,
  now: string,
  isOutOfTime: () => boolean = () => false,
): AllocationPlan {
  const usage = cursors.usage ?? new Usage();
  usage.follow(snapshot);
  const problems = new Problems(usage.problems);
  const pools = new NetworkPools(snapshot, cursors.networks ?? {}, usage);
  const ports = new PortSpace(snapshot, cursors.ports, usage);
  const successors = planSuccessors(snapshot, pools, { usage, now });
  const nodes = planNodes(snapshot, pools, usage, problems);
  const open = usage.openServices.size;
  const endpoints = planEndpoints(snapshot, pools, ports, { usage, isOutOfTime, problems });
  const allocated = planTasks(snapshot, pools, { usage, endpoints, now, isOutOfTime, problems });
  const published = planPublishedLater(snapshot, endpoints, usage);
  const tasks = [...successors, ...allocated.tasks, ...published.tasks];
  const attachments = planAttachments(snapshot, pools);
  const services = [...endpoints.values()].flatMap(({ service, result }) =>
    result.kind === "endpoint" && result.endpoint !== service.endpoint
      ? [{ ...service, endpoint: result.endpoint }]
      : [],
  );
  return {
    services,
    nodes,
    tasks,
    attachments,
    problems: problems.texts,
    hasMore: allocated.hasMore || published.hasMore || endpoints.size < open,
    cursors: { ports: ports.cursors, networks: pools.cursors, usage },
  };
}
