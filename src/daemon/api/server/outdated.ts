/** Marks the answers of a manager that is behind or cut off, and names the cause if it is on this host. */
import { hostname } from "node:os";
import { UnavailableError } from "../../../base/errors.ts";
import { WARNING_HEADER, warningText } from "../../../shared/cluster/nodes/manager-warning.ts";
import { NoMajorityError } from "../../../shared/cluster/not-leader.ts";
import type { Node } from "../../../shared/cluster/objects.ts";
import type { LocalNodeStatus } from "../request/backend.ts";
import type { ApiCall } from "../request/call.ts";

export function warnIfOutdated({ context, request, response }: ApiCall): void {
  if (request.method !== "GET") return;
  const { outdated } = context.backend.status();
  if (outdated !== undefined) response.setHeader(WARNING_HEADER, warningText(outdated.warning));
}

/**
 * The node as this manager can vouch for it. Only a leader writes the nodes' states, so without one the stored state is
 * that of a healthy cluster.
 */
export function asKnown(node: Node, { outdated }: LocalNodeStatus): Node {
  if (outdated === undefined) return node;
  const { status, managerStatus } = node;
  const { warning, withoutLeader } = outdated;
  const message = [warning.problem, status.message ?? ""].filter(Boolean).join("; ");
  if (withoutLeader === undefined) return { ...node, status: { ...status, message } };
  const state = status.state === "ready" ? "unknown" : status.state;
  const known: Node = { ...node, status: { ...status, state, message } };
  if (managerStatus === undefined) return known;
  const reachability = withoutLeader.reachable.includes(node.id) ? "reachable" : "unreachable";
  return { ...known, managerStatus: { ...managerStatus, leader: false, reachability } };
}

/** A manager with a full disk or an outdated store loses the others. Docker's text would blame them. */
export function withOwnCause(error: unknown, status: LocalNodeStatus): unknown {
  const { diskProblem, exclusion } = status;
  const blamesOthers =
    error instanceof Error && [error, error.cause].some((each) => each instanceof NoMajorityError);
  if (!(diskProblem || exclusion) || !blamesOthers) return error;
  const message = diskProblem
    ? `the manager ${hostname()} reaches no leader, and ${diskProblem}`
    : `the manager ${hostname()} cannot change the cluster: ${exclusion}`;
  return new UnavailableError(message, { cause: error });
}
