/** This node's announcements about its own endpoints, for those that managers have assigned to it. Pure. */

import { withoutPrefixLength } from "../../../base/net/ip-address.ts";
import { isTerminal, type Task, type TaskStatus } from "../../../shared/cluster/objects.ts";
import { attachedNetwork, type Mesh } from "../../../shared/mesh/mesh.ts";
import { mustStop } from "../../../shared/protocol/assignment.ts";
import type {
  AnnouncedEndpoint,
  EndpointAddress,
  EndpointPort,
} from "../../gossip/endpoint-announcements.ts";
import type { StartingTask } from "./assigned-endpoints.ts";

/**
 * A task's start and its end are announced for at least this long, although managers may know them sooner. Other nodes may
 * get the managers' mesh later than the announcement.
 */
export const LATE_MESH_MS = 60_000;

export interface OwnEndpointFacts {
  readonly nodeID: string;
  readonly mesh: Mesh;
  /** Endpoints of all nodes that managers know as starting. */
  readonly starting: ReadonlyMap<string, StartingTask>;
  /** Endpoints whose link is gone. They are in the managers' mesh, or were lately. */
  readonly gone: readonly string[];
  /** Tasks that stopped serving although the Engine does not say so. */
  readonly silent: ReadonlySet<string>;
  readonly tasks: Iterable<{ readonly task: Task; readonly status: TaskStatus }>;
  /** By the clock of the statuses. */
  readonly now: number;
}

export function ownEndpoints(facts: OwnEndpointFacts): readonly AnnouncedEndpoint[] {
  const { mesh } = facts;
  const self = mesh.nodes.find((node) => node.nodeID === facts.nodeID);
  const isStarting = (taskID: string) =>
    self !== undefined && facts.starting.get(taskID)?.nodeIndex === self.index;
  const gone = new Set(facts.gone);
  const announced: AnnouncedEndpoint[] = [];
  for (const { task, status } of facts.tasks) {
    const { id: taskID } = task;
    // The task ended before managers knew that it was running. So the mesh has no link of it that could be gone.
    if (isStarting(taskID) && isTerminal(status.state)) gone.add(taskID);
    if (gone.has(taskID) || status.state !== "running") continue;
    const isLately = facts.now - Date.parse(status.timestamp) < LATE_MESH_MS;
    const addresses = addressesIn(mesh, task);
    if (addresses.length === 0) continue;
    const at = { addresses, ports: hostPorts(status), ipv6Ports: status.ipv6Ports ?? [] };
    const hasStoppedServing = status.unhealthy === true || facts.silent.has(taskID);
    if (hasStoppedServing) announced.push({ taskID, state: "draining", ...at });
    else if (!mustStop(task.desiredState) && (isStarting(taskID) || isLately)) {
      announced.push({ taskID, state: "ready", ...at });
    }
  }
  for (const taskID of gone) {
    announced.push({ taskID, state: "gone", addresses: [], ports: [], ipv6Ports: [] });
  }
  return announced;
}

function addressesIn(mesh: Mesh, task: Task): readonly EndpointAddress[] {
  return task.networksAttachments.flatMap(({ network, addresses }) => {
    const vni = attachedNetwork(mesh, network)?.vni;
    if (vni === undefined) return [];
    return addresses.map((address) => ({ vni, address: withoutPrefixLength(address) }));
  });
}

function hostPorts({ portStatus }: TaskStatus): readonly EndpointPort[] {
  return (portStatus?.ports ?? []).flatMap(
    ({ protocol, publishMode, publishedPort, targetPort }): readonly EndpointPort[] =>
      publishMode === "host" && publishedPort !== undefined
        ? [{ protocol, publishedPort, targetPort }]
        : [],
  );
}
