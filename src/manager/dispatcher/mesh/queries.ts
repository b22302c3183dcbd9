/** Questions that concern both the store and the mesh. Pure. */

import type { TaskID } from "../../../base/ids.ts";
import { withoutPrefixLength } from "../../../base/net/ip-address.ts";
import { isDownOrSuspected } from "../../../shared/cluster/nodes/node-state.ts";
import type { Network, Task } from "../../../shared/cluster/objects.ts";
import { awaitsNode } from "../../../shared/cluster/tasks/failover.ts";
import { isInPhase, isWanted } from "../../../shared/cluster/tasks/task-lifecycle.ts";
import type { MeshTable } from "../../../shared/mesh/mesh-table.ts";
import { mustStop } from "../../../shared/protocol/assignment.ts";
import type { Snapshot } from "../../store/store.ts";
import { attachmentsOfNode } from "../attachment-index.ts";
import { readableTasksOfNode } from "../damaged-objects.ts";
import type { ProbeTarget } from "../nodes/probe-round.ts";
import { asEndpoint } from "./endpoint-state.ts";

/** Stopping and unhealthy tasks that may still get connections from some node's kernel. */
export function stoppingEndpoints(snapshot: Snapshot, mesh: MeshTable): readonly TaskID[] {
  const stopping = new Set<TaskID>();
  for (const { services } of mesh.networks.values()) {
    for (const { endpoints } of services.values()) {
      for (const endpoint of endpoints) {
        if (endpoint.state !== "draining") continue;
        const task = snapshot.get("task", endpoint.taskID);
        if (task !== undefined && (mustStop(task.desiredState) || task.status.unhealthy === true)) {
          stopping.add(task.id);
        }
      }
    }
  }
  return [...stopping];
}

/**
 * The overlay networks of a node's tasks, from their assignment to their end, and of its attached containers. Also the
 * tasks' networks with local drivers, which have no part in the mesh.
 */
export function overlaysOfNode(snapshot: Snapshot, nodeID: string): ReadonlySet<string> {
  const networks = new Set<string>();
  for (const task of readableTasksOfNode(snapshot, nodeID)) {
    if (!isInPhase(task, "starting", "running", "stopping")) continue;
    for (const { network } of task.networksAttachments) networks.add(network.id);
    for (const { id } of task.localNetworks ?? []) networks.add(id);
  }
  for (const { networkID } of attachmentsOfNode(snapshot, nodeID)) networks.add(networkID);
  return networks;
}

/** The networks that a node shows its users: these, and the ingress network, which every node is in. */
export function networksShownTo(snapshot: Snapshot, ids: ReadonlySet<string>): readonly Network[] {
  return snapshot.list("network").filter(({ id, spec }) => spec.ingress || ids.has(id));
}

/** A task's address in the ingress network, without prefix length. Undefined if it publishes no port. */
function ingressAddressOf(snapshot: Snapshot, task: Task): string | undefined {
  const attachment = task.networksAttachments.find(
    ({ network }) => snapshot.get("network", network.id)?.spec.ingress === true,
  );
  return attachment?.addresses.map(withoutPrefixLength)[0];
}

/**
 * Addresses to probe for a node's running tasks and its users' containers. Tasks without a published port are unreachable
 * from outside, so their host's address is probed. The same applies to a node without tasks, since its kernel still
 * forwards clients to other nodes. It also applies while a node's last tasks stop, because their end is no failure.
 */
export function runningEndpoints(snapshot: Snapshot, nodeID: string): readonly ProbeTarget[] {
  const node = snapshot.get("node", nodeID);
  const host = node?.ingressAddress;
  const target = (taskID: TaskID, address: string | undefined): readonly ProbeTarget[] =>
    address === undefined ? [] : [{ taskID, address }];
  const running = readableTasksOfNode(snapshot, nodeID).filter(
    ({ status }) => status.state === "running",
  );
  const tasks = running.flatMap((task) =>
    target(task.id, ingressAddressOf(snapshot, task) ?? host),
  );
  const containers = attachmentsOfNode(snapshot, nodeID).flatMap(({ id }) =>
    target(asEndpoint(id), host),
  );
  const all = [...tasks, ...containers];
  // If the node is down, its tasks are unwanted because of that failure. An answer of the host must not revive it.
  const isEmptying = !isDownOrSuspected(node) && containers.length === 0 && !running.some(isWanted);
  return all.length === 0 || isEmptying ? [...all, ...target(nodeID as TaskID, host)] : all;
}

/** Whether tasks wait for the node before they are replaced. */
export function isWaitedFor(snapshot: Snapshot, nodeID: string): boolean {
  const node = snapshot.get("node", nodeID);
  return readableTasksOfNode(snapshot, nodeID).some((task) => awaitsNode(task, node));
}
