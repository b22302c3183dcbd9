/** Changes to the nodes' objects when the cluster's managers change. */

import { defined } from "../../base/data/defined.ts";
import { ForbiddenError, SystemError } from "../../base/errors.ts";
import { withPort } from "../../base/net/host-port.ts";
import type { Snapshot, Transaction } from "../../manager/store/store.ts";
import type { Node } from "../../shared/cluster/objects.ts";
import { DEFAULT_MANAGER_PORT, parseHostPort } from "../host/addresses.ts";

export function requireManagerRole(objects: Pick<Snapshot, "get">, nodeID: string): Node {
  const node = objects.get("node", nodeID);
  if (node?.spec.role === "manager") return node;
  throw new ForbiddenError(`node ${nodeID} does not have the role of a manager`);
}

/** Makes the node one of the managers. Its etcd member has no vote yet. */
export function addManager(
  tx: Transaction,
  { nodeID, addr }: { readonly nodeID: string; readonly addr: string },
): void {
  const node = requireManagerRole(tx, nodeID);
  if (tx.list("node").filter(({ managerStatus }) => managerStatus !== undefined).length === 1) {
    for (const cluster of tx.list("cluster")) {
      tx.put("cluster", { ...cluster, growths: (cluster.growths ?? 0) + 1 });
    }
  }
  // A node that names no address is reached where its connection came from.
  const { host, port } = parseHostPort(addr, DEFAULT_MANAGER_PORT);
  const reachedAt = withPort(host === "" ? node.status.addr : host, port);
  const managerStatus = { leader: false, reachability: "unreachable", addr: reachedAt } as const;
  tx.put("node", { ...node, managerStatus });
}

/** Whether the cluster has one manager, and no node is about to become another. */
export function isOnlyManager(snapshot: Snapshot): boolean {
  const managers = snapshot
    .list("node")
    .filter(({ spec, managerStatus }) => spec.role === "manager" || managerStatus !== undefined);
  return managers.length === 1;
}

/** Keeps this manager as the only one. The other managers' nodes become workers, in case they return. */
export function keepOnlyManager(tx: Transaction, nodeID: string, nowMs: number): void {
  for (const cluster of tx.list("cluster")) {
    // A backup lacks the generations that came after it. The time exceeds them.
    const generation = Math.max((cluster.generation ?? 0) + 1, Math.floor(nowMs / 1_000));
    tx.put("cluster", { ...cluster, generation });
  }
  for (const { managerStatus, ...node } of tx.list("node")) {
    if (node.id === nodeID) {
      if (managerStatus === undefined) throw new SystemError(`node ${nodeID} is no manager`);
      const alone = { ...managerStatus, leader: true, reachability: "reachable" } as const;
      tx.put("node", { ...node, managerStatus: alone });
    } else if (node.spec.role === "manager") {
      tx.put("node", { ...node, spec: { ...node.spec, role: "worker" } });
    }
  }
}

/** Sets a manager's address, as "192.168.99.100:2377", and the address of its node's tunnels. */
export function setManagerAddress(
  tx: Transaction,
  nodeID: string,
  addresses: { readonly addr: string; readonly dataPathAddr: string | undefined },
): void {
  const node = tx.get("node", nodeID);
  if (node?.managerStatus === undefined) return;
  const { addr, dataPathAddr } = addresses;
  const managerStatus = { ...node.managerStatus, addr };
  const { dataPathAddr: _, ...rest } = node.status;
  const { host } = parseHostPort(addr, DEFAULT_MANAGER_PORT);
  const status = { ...rest, addr: host, ...defined({ dataPathAddr }) };
  tx.put("node", { ...node, managerStatus, status });
}
