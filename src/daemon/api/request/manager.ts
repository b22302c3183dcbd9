/** Gives handlers the cluster's state. On a worker they throw Docker's refusal. */
import { UnavailableError } from "../../../base/errors.ts";
import { NotLeaderError } from "../../../shared/cluster/not-leader.ts";
import { WORKERS_REFUSAL } from "../../../shared/cluster/stored-texts.ts";
import type { LocalNodeStatus, ManagerBackend } from "./backend.ts";
import type { ApiContext } from "./call.ts";

/** The refusal of a host that is in no cluster. */
export class NoClusterError extends UnavailableError {}

export function requireManager(context: ApiContext): ManagerBackend {
  const manager = context.backend.manager();
  if (manager !== undefined) return manager;
  const status = context.backend.status();
  if (status.state !== "inactive") throw new UnavailableError(refusalOf(status));
  throw new NoClusterError(
    'This node is not a swarm manager. Use "docker swarm init" or "docker swarm join" to connect this node to swarm and try again.',
  );
}

/** For what only the leader knows. On another manager the request goes to the leader. */
export function requireLeader(context: ApiContext): ManagerBackend {
  const manager = requireManager(context);
  manager.requireLeadership();
  return manager;
}

/** For what every member may read. On a worker the request goes to a manager. */
export function requireLeaderForMember(context: ApiContext): ManagerBackend {
  requireMember(context);
  const { state, controlAvailable } = context.backend.status();
  if (state === "active" && !controlAvailable) throw new NotLeaderError();
  return requireLeader(context);
}

/** Docker's refusals would ask for a manager, which these requests do not need. */
function requireMember(context: ApiContext): void {
  const { state, error } = context.backend.status();
  if (state === "inactive") {
    throw new NoClusterError(
      'This node is not part of a swarm. Use "docker swarm init" or "docker swarm join" first.',
    );
  }
  if (state === "error" && context.backend.manager() === undefined) {
    throw new UnavailableError(`This node does not take part in its swarm: ${error}`);
  }
}

function refusalOf(status: LocalNodeStatus): string {
  if (status.state === "locked") {
    return 'Swarm is encrypted and needs to be unlocked before it can be used. Please use "docker swarm unlock" to unlock it.';
  }
  if (status.controlAvailable || status.state === "pending") {
    const known = status.diskProblem || status.exclusion;
    const cause = known ? ` A likely cause: ${known}` : "";
    return `This node is not a swarm manager. Manager is being prepared or has trouble connecting to the cluster.${cause}`;
  }
  return WORKERS_REFUSAL;
}
