/** Writes a node's state, addresses and description to the store. */
import { defined } from "../../base/defined.ts";
import { elsewhere, hostOf } from "../../base/host-port.ts";
import { withExpected } from "../../cluster/expected-nodes.ts";
import type { Node, NodeDescription, NodeState, NodeStatus } from "../../cluster/objects.ts";
import type { Store } from "../../cluster/store.ts";
import type { NodeAddresses } from "../../cluster/underlay.ts";

/** Docker's text for members from before this manager (swarmkit dispatcher.go). */
const UNKNOWN_MESSAGE = 'Node moved to "unknown" state due to leadership change in cluster';

export async function setNodeState(
  store: Store,
  nodeID: string,
  state: NodeState,
  message: string,
): Promise<void> {
  await store.update((tx) => {
    const node = tx.get("node", nodeID);
    if (node !== undefined) tx.put("node", { ...node, status: statusOf(node, state, message) });
  });
}

/** The node's description of itself. */
export interface NodeReport {
  readonly addresses?: NodeAddresses;
  readonly description?: NodeDescription;
}

/** The node is in touch. It is ready, unless its runtime is away. */
export async function setNodeReachable(
  store: Store,
  nodeID: string,
  { addresses, description }: NodeReport = {},
): Promise<void> {
  await store.update((tx) => {
    const node = tx.get("node", nodeID);
    if (node === undefined) return;
    const isFirst = node.description === undefined && description !== undefined;
    const known = description === undefined ? node : { ...node, description };
    const described = isFirst ? withExpected(tx, known) : known;
    const status = statusOfReachable(described, addresses);
    tx.put("node", { ...described, status, ...defined({ managerStatus: movedTo(node, status) }) });
  });
}

/** A manager's address follows its host. Otherwise nodes could not join there, or find the manager again. */
function movedTo({ managerStatus, status }: Node, { addr }: NodeStatus): Node["managerStatus"] {
  if (managerStatus === undefined || hostOf(managerStatus.addr) !== status.addr)
    return managerStatus;
  return { ...managerStatus, addr: elsewhere(managerStatus.addr, addr) };
}

/** The status of a node that is in touch. */
export function statusOfReachable(node: Node, addresses?: NodeAddresses): NodeStatus {
  const problem = node.description?.runtimeProblem;
  return statusOf(node, problem === undefined ? "ready" : "down", problem, addresses);
}

/** A manager that has just started does not know which nodes live. Nodes that were down stay down until they connect. */
export async function markAllUnknown(store: Store): Promise<void> {
  await store.update((tx) => {
    for (const node of tx.list("node")) {
      if (node.status.state === "down") continue;
      tx.put("node", { ...node, status: statusOf(node, "unknown", UNKNOWN_MESSAGE) });
    }
  });
}

function statusOf(
  node: Node,
  state: NodeState,
  message?: string,
  { addr, dataPathAddr }: NodeAddresses = node.status,
): NodeStatus {
  return {
    state,
    addr,
    ...(dataPathAddr === undefined ? {} : { dataPathAddr }),
    ...(message === undefined ? {} : { message }),
  };
}
