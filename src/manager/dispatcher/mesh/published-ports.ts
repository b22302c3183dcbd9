/** A service's published ports in the mesh, and the tasks that serve them. Pure. */
import { defined } from "../../../base/data/defined.ts";
import {
  isOnHostNetwork,
  publishedPorts,
} from "../../../shared/cluster/networks/predefined-networks.ts";
import { presenceOf } from "../../../shared/cluster/nodes/node-state.ts";
import {
  isUnderWay,
  type Node,
  type PortConfig,
  type Service,
  type Task,
} from "../../../shared/cluster/objects.ts";
import { publishAccess } from "../../../shared/cluster/ports/publish-labels.ts";
import { sameValue } from "../../../shared/cluster/same-value.ts";
import { isTaskDirty } from "../../../shared/cluster/tasks/task-dirty.ts";
import { isInPhase } from "../../../shared/cluster/tasks/task-lifecycle.ts";
import { type MeshPort, type PublishedTask, portKey } from "../../../shared/mesh/mesh.ts";
import type { Snapshot } from "../../store/store.ts";
import { type EndpointFacts, endpointState } from "./endpoint-state.ts";

/** The service's ports that the mesh forwards: ingress ports, and those that are changing to host mode. */
export function routedPorts(
  snapshot: Snapshot,
  service: Service | undefined,
  tasks: readonly Task[],
): readonly PortConfig[] {
  // Tasks on absent nodes serve no clients, and the node may never return.
  const reached = tasks.filter(
    (task) => presenceOf(task, snapshot.get("node", task.nodeID ?? "")) !== "absent",
  );
  const ports = service?.endpoint?.ports ?? [];
  return ports.filter((port) => isIngress(port) || isLeaving(port, service, reached));
}

export function meshPorts(
  routed: readonly PortConfig[],
  labels: Readonly<Record<string, string>>,
): readonly MeshPort[] {
  return (
    routed
      .flatMap((port): MeshPort[] => {
        const { protocol, publishedPort, targetPort, sharer } = port;
        if (publishedPort === undefined) return [];
        const leaving = isIngress(port) ? {} : { leaving: true as const };
        const access = publishAccess(labels, publishedPort);
        return [
          { protocol, publishedPort, targetPort, ...access, ...leaving, ...defined({ sharer }) },
        ];
      })
      // The order in which nodes decode them (shared/protocol/wire/mesh.ts).
      .sort((a, b) => rankOf(a) - rankOf(b))
  );
}

function rankOf({ leaving, sharer }: MeshPort): number {
  return leaving === true ? 2 : Number(sharer !== undefined);
}

/**
 * Host-mode ports of tasks that get new connections, as their nodes have reported them. Nodes report none of tasks on their
 * host's network.
 */
export function publishedTasks(
  snapshot: Snapshot,
  tasks: readonly Task[],
  labels: Readonly<Record<string, string>>,
  facts: EndpointFacts,
): readonly PublishedTask[] {
  return tasks.flatMap((task) => {
    const ports = hostPortsOf(task);
    if (ports.length === 0 || task.status.state !== "running") return [];
    const node = snapshot.get("node", task.nodeID ?? "");
    if (node?.index === undefined) return [];
    const nodeIndex = node.index;
    if (endpointState(task, node, facts, tasks)?.state !== "live") return [];
    return ports.flatMap(({ protocol, publishMode, publishedPort, targetPort }) => {
      if (publishMode !== "host" || publishedPort === undefined) return [];
      const { boundTo } = publishAccess(labels, publishedPort);
      const port = { taskID: task.id, protocol, publishedPort, targetPort, nodeIndex };
      return [{ ...port, ...defined({ boundTo }) }];
    });
  });
}

function hostPortsOf({ endpoint, spec, status }: Task): readonly PortConfig[] {
  if (endpoint !== undefined && isOnHostNetwork(spec)) return publishedPorts(endpoint, spec);
  return status.portStatus?.ports ?? [];
}

/**
 * The port targets of a task that an update is about to replace. It listens on the ports of its own, older spec. So its earlier
 * ports keep their targets, and new ports include it only if it listens there. Empty for a task that stays, since
 * publishing a port restarts nothing.
 */
export function portTargetsOf(
  task: Task,
  node: Node,
  service: Service | undefined,
  routed: readonly PortConfig[],
): readonly string[] {
  const own = task.endpoint?.ports ?? [];
  const isServed = ({ protocol, targetPort }: PortConfig) =>
    own.some((port) => port.protocol === protocol && port.targetPort === targetPort);
  const targets = new Map([...routed.filter(isServed), ...own.filter(isIngress)].map(targetOf));
  const isAsNow = routed.map(targetOf).every(([key, target]) => targets.get(key) === target);
  if (isAsNow || service === undefined) return [];
  // After a rollback the task stays, but `routed` has the other version's targets until the allocator's next pass.
  const isAllocated = sameValue(service.endpoint?.spec.ports, service.spec.endpointSpec?.ports);
  if (isAllocated && !isTaskDirty(service, task, node)) return [];
  return Array.from(targets, ([key, target]) => `${key}/${target}`);
}

/** From "tcp/8080" to 80. */
function targetOf({ protocol, publishedPort = 0, targetPort }: PortConfig): [string, number] {
  return [portKey(protocol, publishedPort), targetPort];
}

function isIngress({ publishMode, publishedPort }: PortConfig): boolean {
  return publishMode === "ingress" && publishedPort !== undefined;
}

/**
 * Whether the mesh must still forward a port that its service has changed to host mode. It must while a task serves the
 * port in the mesh, and until the update's last new task runs. Otherwise nodes would refuse clients during the update.
 */
function isLeaving(
  port: PortConfig,
  service: Service | undefined,
  tasks: readonly Task[],
): boolean {
  if (service === undefined || port.publishedPort === undefined) return false;
  const isSame = (one: PortConfig) =>
    isIngress(one) && one.protocol === port.protocol && one.publishedPort === port.publishedPort;
  const { previousSpec, updateStatus } = service;
  const wasInMesh = previousSpec?.endpointSpec?.ports?.some(isSame) === true;
  return tasks.some(
    (task) =>
      isInPhase(task, "pending", "starting", "running") &&
      (task.endpoint?.ports.some(isSame) === true ||
        (isUnderWay(updateStatus) && wasInMesh && task.status.state !== "running")),
  );
}
