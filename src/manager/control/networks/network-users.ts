/** Finds the users of networks, which prevent a removal. Texts are SwarmKit's. */

import {
  type Attachment,
  isTaskStateAtLeast,
  type Network,
  type Task,
} from "../../../shared/cluster/objects.ts";
import {
  localNetworks,
  serviceNetworks,
  usesIngress,
} from "../../store/queries/service-networks.ts";
import type { Snapshot } from "../../store/store.ts";

/**
 * Returns a function that gives a network's user, or undefined for an unused network. One pass over the services, tasks and
 * attachments serves any number of networks.
 */
export function networkUsers(snapshot: Snapshot): (network: Network) => string | undefined {
  const users = new Map<string, string>();
  const add = (networkID: string, user: string) => {
    if (!users.has(networkID)) users.set(networkID, `network ${networkID} is in use by ${user}`);
  };
  for (const { id, spec } of snapshot.list("service")) {
    const used = serviceNetworks(snapshot, spec).map(({ network }) => network);
    for (const network of [...used, ...localNetworks(snapshot, spec)]) {
      add(network.id, `service ${id}`);
    }
  }
  for (const task of snapshot.list("task")) {
    if (!isInUse(task, snapshot)) continue;
    const used = task.networksAttachments.map(({ network }) => network);
    for (const { id } of [...used, ...(task.localNetworks ?? [])]) add(id, `task ${task.id}`);
  }
  for (const attachment of snapshot.list("attachment")) {
    add(attachment.networkID, attachedContainer(attachment, snapshot));
  }
  return (network) => (network.spec.ingress ? userOfIngress(snapshot) : users.get(network.id));
}

/**
 * Whether the task keeps its networks in use. Tasks without a service are about to end. `docker stack rm` removes the
 * networks without waiting for them.
 */
function isInUse({ desiredState, status, serviceID, oneOff }: Task, snapshot: Snapshot): boolean {
  return (
    (oneOff ?? snapshot.get("service", serviceID)) !== undefined &&
    !isTaskStateAtLeast(desiredState, "complete") &&
    !isTaskStateAtLeast(status.state, "complete")
  );
}

/**
 * Describes a container that uses a network. Docker calls this a task, which no command lists. The container may have
 * stopped long ago, so its name is added.
 */
function attachedContainer({ id, nodeID, containerName }: Attachment, snapshot: Snapshot): string {
  const hostname = snapshot.get("node", nodeID)?.description?.hostname ?? nodeID;
  return `task ${id}: container ${containerName} on node ${hostname}, which keeps its address until it is removed, also while it is stopped`;
}

function userOfIngress(snapshot: Snapshot): string | undefined {
  const service = snapshot.list("service").find(usesIngress);
  return service === undefined
    ? undefined
    : `ingress network cannot be removed because service ${service.id} depends on it`;
}
