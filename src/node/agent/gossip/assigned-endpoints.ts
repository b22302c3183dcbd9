/** The managers' endpoints by node, for the gossip. Pure. */

import { addressBytes } from "../../../base/net/ip-address.ts";
import { endpointsOf, type Mesh, type MeshEndpoint } from "../../../shared/mesh/mesh.ts";
import type { AnnouncedEndpoint, EndpointAddress } from "../../gossip/endpoint-announcements.ts";

/** The endpoints of one node. */
export interface NodeEndpoints {
  /** In the ingress network. */
  readonly endpoints: readonly MeshEndpoint[];
  /** Running tasks in overlay networks only. */
  readonly overlayOnlyTasks: readonly string[];
  /** All tasks, starting ones included. */
  readonly taskIDs: ReadonlySet<string>;
}

/** The addresses of a task that managers know as starting. */
export interface StartingTask {
  readonly nodeIndex: number;
  readonly addresses: readonly EndpointAddress[];
}

/** Each of the two indexes is made on first use. Most changes of a large mesh need neither. */
export class AssignedEndpoints {
  readonly #mesh: Mesh;
  #byNode: ReadonlyMap<number, NodeEndpoints> | undefined;
  #starting: ReadonlyMap<string, StartingTask> | undefined;

  constructor(mesh: Mesh) {
    this.#mesh = mesh;
  }

  /** By task. */
  get starting(): ReadonlyMap<string, StartingTask> {
    this.#starting ??= startingIn(this.#mesh);
    return this.#starting;
  }

  ofNode(index: number): NodeEndpoints | undefined {
    this.#byNode ??= endpointsByNode(this.#mesh);
    return this.#byNode.get(index);
  }
}

/** Whether an announcement fits the endpoint's node and addresses in the managers' mesh. */
export function isAsAssigned(
  announced: AnnouncedEndpoint,
  nodeIndex: number,
  assigned: StartingTask,
): boolean {
  if (assigned.nodeIndex !== nodeIndex) return false;
  return assigned.addresses.every(({ vni, address }) =>
    announced.addresses.some((own) => own.vni === vni && isSameHost(own.address, address)),
  );
}

/** Tasks without a substitute: all tasks of a service that has no serving task, and containers without a service. */
export function lastResorts(
  { networks }: Mesh,
  isServing: (taskID: string) => boolean,
): ReadonlySet<string> {
  const found = new Set<string>();
  for (const { services, containers } of networks) {
    for (const { taskID } of containers) found.add(taskID);
    for (const { endpoints } of services) {
      if (endpoints.some(({ taskID, state }) => state === "live" && isServing(taskID))) continue;
      for (const { taskID } of endpoints) found.add(taskID);
    }
  }
  return found;
}

function isSameHost(a: string, b: string): boolean {
  const [bytes, others] = [addressBytes(a), addressBytes(b)];
  return bytes !== undefined && others !== undefined && bytes.equals(others);
}

/** One by one, since there may be a hundred thousand and only some of them start. */
function startingIn({ networks }: Mesh): ReadonlyMap<string, StartingTask> {
  const found = new Map<string, { nodeIndex: number; addresses: EndpointAddress[] }>();
  for (const { vni, services } of networks) {
    for (const { endpoints } of services) {
      for (const { taskID, nodeIndex, state, address } of endpoints) {
        if (state !== "starting") continue;
        const known = found.get(taskID) ?? { nodeIndex, addresses: [] };
        known.addresses.push({ vni, address });
        found.set(taskID, known);
      }
    }
  }
  return found;
}

/** Published services come first, since their tasks are probed at the published address. */
function endpointsByNode({ networks }: Mesh): ReadonlyMap<number, NodeEndpoints> {
  type Draft = { endpoints: MeshEndpoint[]; overlayOnlyTasks: string[]; taskIDs: Set<string> };
  const byNode = new Map<number, Draft>();
  for (const network of networks) {
    for (const endpoint of endpointsOf(network)) {
      const { taskID, nodeIndex, state } = endpoint;
      const node = byNode.get(nodeIndex) ?? {
        endpoints: [],
        overlayOnlyTasks: [],
        taskIDs: new Set<string>(),
      };
      byNode.set(nodeIndex, node);
      if (network.kind === "ingress") node.endpoints.push(endpoint);
      else if (!node.taskIDs.has(taskID) && state !== "starting")
        node.overlayOnlyTasks.push(taskID);
      node.taskIDs.add(taskID);
    }
  }
  return byNode;
}
