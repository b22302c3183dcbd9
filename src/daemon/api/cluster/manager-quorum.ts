/** Checks that most managers remain when one leaves, with Docker's texts. Pure. */

import { rpcError } from "../../../manager/control/rpc-errors.ts";
import type { Snapshot } from "../../../manager/store/store.ts";
import type { Node } from "../../../shared/cluster/objects.ts";

interface ManagerCounts {
  readonly reachable: number;
  readonly all: number;
}

/** Throws when the node cannot be demoted. */
export function checkDemotion(snapshot: Snapshot, node: Node): void {
  // It has no vote yet, or never got one.
  if (node.managerStatus === undefined) return;
  if (countManagers(snapshot).all <= 1) {
    throw rpcError("FailedPrecondition", "attempting to demote the last manager of the swarm");
  }
  if (isQuorumKept(snapshot, node.id)) return;
  throw rpcError(
    "FailedPrecondition",
    "can't remove member from the raft: this would result in a loss of quorum",
  );
}

/** The reason why a manager should not leave without `--force`. */
export function leaveWarning(snapshot: Snapshot | undefined, nodeID: string): string {
  const beginning =
    "You are attempting to leave the swarm on a node that is participating as a manager. ";
  const advice =
    "The only way to restore a swarm that has lost consensus is to reinitialize it with `--force-new-cluster`. Use `--force` to suppress this message. " +
    "To keep the consensus, run `docker node demote` for this node first.";
  if (snapshot === undefined) {
    return `${beginning}Doing so may compromise the consensus of your cluster. ${advice}`;
  }
  const { reachable, all } = countManagers(snapshot);
  if (all <= 1) {
    return `${beginning}Removing the last manager erases all current state of the swarm. Use \`--force\` to ignore this message. `;
  }
  if (isQuorumKept(snapshot, nodeID)) return `${beginning}${advice}`;
  return `${beginning}Removing this node leaves ${reachable - 1} managers out of ${all}. Without a Raft quorum your swarm will be inaccessible. ${advice}`;
}

/** Whether most of the other managers are reachable. */
function isQuorumKept(snapshot: Snapshot, nodeID: string): boolean {
  const others = managersIn(snapshot).filter(({ id }) => id !== nodeID);
  return others.filter(isReachable).length > others.length / 2;
}

function countManagers(snapshot: Snapshot): ManagerCounts {
  const managers = managersIn(snapshot);
  return { reachable: managers.filter(isReachable).length, all: managers.length };
}

/** The nodes that are managers. Nodes without a status do not count: they have not joined the managers yet, or never did. */
function managersIn(snapshot: Snapshot): readonly Node[] {
  return snapshot
    .list("node")
    .filter(({ spec, managerStatus }) => spec.role === "manager" && managerStatus !== undefined);
}

function isReachable({ managerStatus }: Node): boolean {
  return managerStatus?.reachability === "reachable";
}
