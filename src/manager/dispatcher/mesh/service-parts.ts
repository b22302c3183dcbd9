/** A service in each of its networks, with its tasks as endpoints, and users' own containers. Pure. */

import { present } from "../../../base/data/defined.ts";
import { withoutPrefixLength } from "../../../base/net/ip-address.ts";
import { LABELS } from "../../../shared/cluster/labels/label-table.ts";
import { publishedPorts } from "../../../shared/cluster/networks/predefined-networks.ts";
import { nodeStateOf } from "../../../shared/cluster/nodes/node-state.ts";
import { type Node, type Service, type Task } from "../../../shared/cluster/objects.ts";
import { portsTakenFromProxy } from "../../../shared/cluster/routes/http-labels.ts";
import {
  haveSameTargets,
  type RouteTargets,
  targetsOfRoutes,
} from "../../../shared/cluster/routes/route-targets.ts";
import { stackOf } from "../../../shared/cluster/services/start-order.ts";
import { shortID, taskName } from "../../../shared/cluster/tasks/task-names.ts";
import { expandHostname } from "../../../shared/cluster/tasks/template.ts";
import { isComposeService } from "../../../shared/cluster/volumes/project-mounts.ts";
import {
  type EndpointState,
  INGRESS,
  type MeshEndpoint,
  type MeshService,
} from "../../../shared/mesh/mesh.ts";
import { servedRoutesOf } from "../../store/queries/maintenance.ts";
import { serviceNetworks } from "../../store/queries/service-networks.ts";
import type { Snapshot } from "../../store/store.ts";
import { attachmentsOfNetwork } from "../attachment-index.ts";
import {
  asEndpoint,
  type EndpointFacts,
  endpointState,
  interruptionOf,
  suspicionOf,
} from "./endpoint-state.ts";
import { meshPorts, portTargetsOf, publishedTasks, routedPorts } from "./published-ports.ts";
import { endpointBalance, serviceBalance } from "./service-balance.ts";
import { versionsOf } from "./task-versions.ts";

/**
 * The service by network ID. Its ports are the present ones. Its endpoints are its tasks from their assignment on. If the
 * service is removed or leaves a network, they stay until the tasks end, so that connections can finish.
 */
export function serviceParts(
  snapshot: Snapshot,
  serviceID: string,
  facts: EndpointFacts,
): ReadonlyMap<string, MeshService> {
  const service = snapshot.get("service", serviceID);
  const tasks = snapshot.tasksOfService(serviceID).toSorted((a, b) => (a.id < b.id ? -1 : 1));
  const serviceName = service?.spec.name ?? tasks[0]?.serviceAnnotations.name ?? serviceID;
  const labels = service?.spec.labels ?? {};
  const stack = stackOfService(service, tasks);
  const balanced = serviceBalance(snapshot, labels, tasks);
  const common = { serviceID, serviceName, ...interruptionOf(tasks), ...balanced };
  const routed = routedPorts(snapshot, service, tasks);
  const published = publishedTasks(snapshot, tasks, labels, facts);
  const routes = service ? servedRoutesOf(snapshot, service.spec) : [];
  const targets = targetsOfRoutes(routes);
  const versions = versionsOf(routes.length > 0 ? tasks : []);
  const keptFromProxy = service && hostPortsOfProxy(service);
  const floating = LABELS.floating.of(labels);
  const parts = new Map<string, MeshService & { readonly endpoints: MeshEndpoint[] }>();
  const partIn = (networkID: string) => {
    const known = parts.get(networkID);
    const part = known ?? {
      ...common,
      endpoints: [],
      ...(networkID === INGRESS
        ? {
            ports: meshPorts(routed, labels),
            ...present({ floating, routes, keptFromProxy, published }),
          }
        : { ports: [], ...present({ stack, virtualIPs: virtualIPsOf(service, networkID) }) }),
    };
    parts.set(networkID, part);
    return part;
  };
  // A service with published ports has a name before its first task runs.
  if (isPublished(service) || routes.length > 0 || published.length > 0) partIn(INGRESS);
  for (const { network, config } of service ? serviceNetworks(snapshot, service.spec) : []) {
    const { aliases } = config;
    parts.set(network.id, { ...partIn(network.id), ...present({ aliases }) });
  }
  for (const task of tasks) {
    const node = snapshot.get("node", task.nodeID ?? "");
    const use = node && endpointState(task, node, facts, tasks);
    if (node?.index === undefined || use === undefined) continue;
    for (const { network, addresses } of task.networksAttachments) {
      const isIngress = snapshot.get("network", network.id)?.spec.ingress;
      const [address, ...addresses6] = addresses.map(withoutPrefixLength);
      if (isIngress === undefined || address === undefined) continue;
      if (task.status.findings?.disconnected?.includes(network.id) === true) continue;
      partIn(isIngress ? INGRESS : network.id).endpoints.push({
        taskID: task.id,
        address,
        nodeIndex: node.index,
        ...use,
        ...(balanced.balance && endpointBalance(balanced.balance, task)),
        ...(isIngress
          ? present({
              ipv6Ports: task.status.ipv6Ports ?? [],
              portTargets: portTargetsOf(task, node, service, routed),
              version: versions.get(task),
              ...otherTargetsOf(task, targets),
            })
          : {
              taskName: taskName(task),
              ...present({
                addresses6,
                aliases: namesOf(task, node),
                ...startMarksOf(task, use.state),
              }),
            }),
      });
    }
  }
  return parts;
}

/**
 * The service's stack. The tasks of a removed service stay in its stack. A task of `weft run` is in that of the service
 * that it imitates.
 */
function stackOfService(service: Service | undefined, [task]: readonly Task[]): string | undefined {
  const labelled = service?.spec ?? (task?.oneOff ?? task)?.serviceAnnotations;
  return labelled && stackOf(labelled);
}

function hostPortsOfProxy({ spec }: Service): readonly number[] {
  const ports = portsTakenFromProxy(spec).filter(({ publishMode }) => publishMode === "host");
  return ports.flatMap(({ publishedPort = [] }) => publishedPort);
}

/** The routes' ports of a task whose spec is an earlier one, because it listens on that spec's ports. */
function otherTargetsOf({ endpoint }: Task, targets: RouteTargets): RouteTargets {
  if (endpoint === undefined || haveSameTargets(endpoint, targets)) return {};
  return present({ httpPort: endpoint.httpPort, httpTargets: endpoint.httpTargets });
}

function isPublished(service: Service | undefined): boolean {
  if (service?.endpoint === undefined) return false;
  return publishedPorts(service.endpoint, service.spec.taskTemplate).length > 0;
}

/**
 * The marks of a starting task's endpoint. Nodes report `starting` when they start the container. As on Swarm, a health
 * check must pass first, but not under Compose.
 */
function startMarksOf({ status, serviceAnnotations }: Task, state: EndpointState) {
  const isStarting = state === "starting" && status.state === "starting";
  const isUnchecked = status.unchecked === true;
  const early = isStarting && !isUnchecked && isComposeService(serviceAnnotations.labels);
  return { begun: early || (isStarting && isUnchecked), early };
}

/** The container's own name for itself: its hostname, or the beginning of its ID. */
function namesOf(task: Task, { id: nodeID, description }: Node): readonly string[] {
  // A task of `weft run` has its service's hostname, and must not get the clients of that name.
  if (task.oneOff !== undefined) return [];
  // Filled in as on the task's node. Empty if that fails, because the task then fails as well.
  const hostname = description && expandHostname(task, { nodeID, ...description });
  const containerID = task.status.containerStatus?.containerID;
  return [...(hostname ? [hostname] : []), ...(containerID ? [shortID(containerID)] : [])];
}

/**
 * Users' own containers, by attachment. Managers do not know whether such a container runs. Nothing replaces it elsewhere,
 * so it stays until its host is lost.
 */
export function containersOfNetwork(
  snapshot: Snapshot,
  networkID: string,
  facts: EndpointFacts,
): ReadonlyMap<string, MeshEndpoint> {
  const containers = new Map<string, MeshEndpoint>();
  for (const attachment of attachmentsOfNetwork(snapshot, networkID)) {
    const { id, nodeID, containerName, containerID, aliases } = attachment;
    const node = snapshot.get("node", nodeID);
    const [address, ...addresses6] = attachment.addresses.map(withoutPrefixLength);
    const endpoint = asEndpoint(id);
    if (address === undefined || node?.index === undefined) continue;
    const { kind } = nodeStateOf(node);
    const isHostGone =
      (kind === "unreachable" || kind === "left") && !facts.answering.has(endpoint);
    if ((facts.lost.has(endpoint) || isHostGone) && !suspicionOf(endpoint, node, facts)) continue;
    const names = [...aliases, ...(containerID === undefined ? [] : [shortID(containerID)])];
    containers.set(id, {
      taskID: id,
      address,
      nodeIndex: node.index,
      state: "live",
      taskName: containerName,
      ...present({ addresses6, aliases: names }),
    });
  }
  return containers;
}

function virtualIPsOf(service: Service | undefined, networkID: string): readonly string[] {
  return (service?.endpoint?.virtualIPs ?? [])
    .filter((virtualIP) => virtualIP.networkID === networkID)
    .map(({ addr }) => withoutPrefixLength(addr));
}
