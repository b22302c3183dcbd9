/** `/weft/stats`: the CPU and memory of all tasks, which the leader asks the nodes for. */
import { defined } from "../../../../base/data/defined.ts";
import {
  restartsOfService,
  restartsOfTask,
} from "../../../../manager/orchestrator/slots/restart-counts.ts";
import { findService } from "../../../../manager/store/queries/finders.ts";
import type { Snapshot } from "../../../../manager/store/store.ts";
import type { Node } from "../../../../shared/cluster/objects.ts";
import { shortTaskName } from "../../../../shared/cluster/tasks/task-names.ts";
import { mustStop, type NodeUsage } from "../../../../shared/protocol/assignment.ts";
import type { Answer, ApiCall } from "../../request/call.ts";
import { requireLeaderForMember } from "../../request/manager.ts";
import type { NodeStats, StatsAnswer, TaskStats, Usage } from "./stats-answer.ts";
import { standsFor } from "./why-scope.ts";

const NANO_CPUS = 1e9;

export async function getStats({ context, query }: ApiCall): Promise<Answer> {
  const manager = requireLeaderForMember(context);
  const reference = query.get("service");
  const only = reference === null ? undefined : serviceIDsOf(manager.store.view(), reference);
  const usage = await manager.surveyUsage();
  return {
    status: 200,
    body: { At: context.clock.now(), ...statsOf(manager.store.view(), usage, only) },
  };
}

/** The services that a name stands for. A name stands for a stack and for a service, as in `weft why`. */
function serviceIDsOf(snapshot: Snapshot, reference: string): readonly string[] {
  const named = snapshot.list("service").filter((service) => standsFor(reference, service));
  return (named.length > 0 ? named : [findService(snapshot, reference)]).map(({ id }) => id);
}

/** The answer from the nodes' reports. With `serviceIDs`, only the tasks of these services count. */
export function statsOf(
  snapshot: Snapshot,
  usage: ReadonlyMap<string, NodeUsage>,
  serviceIDs?: readonly string[],
): Omit<StatsAnswer, "At"> {
  const isWanted = (id: string) => serviceIDs?.includes(id) ?? true;
  const nodes = snapshot.list("node");
  const tasks = nodes
    .flatMap(({ id }) => tasksOn(snapshot, id, usage.get(id)))
    .filter(({ ServiceID }) => isWanted(ServiceID));
  const ofService = Map.groupBy(tasks, ({ ServiceID }) => ServiceID);
  const ofNode = Map.groupBy(tasks, ({ NodeID }) => NodeID);
  return {
    Services: snapshot
      .list("service")
      .filter(({ id }) => isWanted(id))
      .map(({ id, spec }) => ({
        ID: id,
        Name: spec.name,
        ...sumOf(ofService.get(id) ?? []),
        Restarts: restartsOfService(snapshot.tasksOfService(id)),
      })),
    Tasks: tasks,
    Nodes: nodes.map((node) => {
      const own = ofNode.get(node.id) ?? [];
      return {
        ID: node.id,
        Hostname: node.description?.hostname ?? node.id,
        ...sumOf(own),
        Restarts: own.reduce((sum, { Restarts }) => sum + Restarts, 0),
        CPUs: (node.description?.resources.nanoCPUs ?? 0) / NANO_CPUS,
        MemoryTotalBytes: node.description?.resources.memoryBytes ?? 0,
        ...hostOf(usage.get(node.id)),
        ...defined({ Problem: problemOf(node, usage.get(node.id), own) }),
      };
    }),
  };
}

function hostOf(usage: NodeUsage | undefined): Pick<NodeStats, "MemoryAvailableBytes" | "Disk"> {
  if (typeof usage !== "object") return {};
  const { availableMemoryBytes, disk } = usage;
  return defined({
    MemoryAvailableBytes: availableMemoryBytes,
    Disk: disk && { Path: disk.path, TotalBytes: disk.totalBytes, FreeBytes: disk.freeBytes },
  });
}

/** The node's tasks with their usage. Its report counts only for its own tasks. */
function tasksOn(snapshot: Snapshot, nodeID: string, usage: NodeUsage | undefined): TaskStats[] {
  const measured = new Map(
    typeof usage === "object" ? usage.tasks.map((one) => [one.taskID, one]) : [],
  );
  const running = snapshot.tasksOfNode(nodeID).filter(
    ({ id, status, desiredState }) =>
      // A lost node's tasks stay "running" in the store after they were replaced.
      status.state === "running" && (measured.has(id) || !mustStop(desiredState)),
  );
  return running.map((task) => {
    const own = measured.get(task.id);
    return {
      ID: task.id,
      Name: shortTaskName(task),
      ServiceID: task.serviceID,
      NodeID: nodeID,
      ...defined({
        CPUPercent: own && rounded((100 * own.nanoCPUs) / NANO_CPUS),
        MemoryBytes: own?.memoryBytes,
        MemoryLimitBytes: task.spec.resources?.limits?.memoryBytes || undefined,
      }),
      Restarts: restartsOfTask(task),
    };
  });
}

function sumOf(tasks: readonly TaskStats[]): Usage & { readonly Tasks: number } {
  const Tasks = tasks.length;
  if (Tasks > 0 && !tasks.some(isMeasured)) return { Tasks };
  const sum = (field: keyof Usage) => tasks.reduce((all, task) => all + (task[field] ?? 0), 0);
  return { Tasks, CPUPercent: rounded(sum("CPUPercent")), MemoryBytes: sum("MemoryBytes") };
}

function problemOf(node: Node, usage: NodeUsage | undefined, tasks: readonly TaskStats[]) {
  if (usage === "silent") return "it did not answer in time";
  if (usage === undefined) {
    return node.status.state === "down" ? "it is down" : "it has no session with the managers";
  }
  const isUnreadable = tasks.length > 0 && !tasks.some(isMeasured);
  return isUnreadable ? "the control groups of its tasks could not be read" : undefined;
}

function isMeasured({ MemoryBytes }: TaskStats): boolean {
  return MemoryBytes !== undefined;
}

function rounded(percent: number): number {
  return Math.round(100 * percent) / 100;
}
