/** Decides whether a task gets new connections, for published ports and overlay networks alike. Pure. */

import { present } from "../../../base/data/defined.ts";
import type { AttachmentID, TaskID } from "../../../base/ids.ts";
import { isTaskStateAtLeast, type Node, type Task } from "../../../shared/cluster/objects.ts";
import {
  isDownWith,
  isOver,
  isSucceededSoon,
  isWanted,
  lacksRuntime,
} from "../../../shared/cluster/tasks/task-lifecycle.ts";
import { type MeshEndpoint } from "../../../shared/mesh/mesh.ts";
import { NODE_STATES, type NodeCondition } from "../../../shared/mesh/node-states.ts";
import type { OnDamage } from "../damaged-objects.ts";
import { type Suspicions } from "../nodes/suspicions.ts";

/** Results of probing the endpoints of nodes whose daemon does not answer. */
export interface EndpointEvidence {
  /** Endpoints without an answer. */
  readonly lost: ReadonlySet<TaskID>;
  /** Endpoints that answered: their host lives, and their connections may continue. */
  readonly answering: ReadonlySet<TaskID>;
  /** Endpoints that were lost a short time ago, and may still run. */
  readonly suspicions: Suspicions;
}

/** Everything that decides about an endpoint. */
export interface EndpointFacts extends EndpointEvidence {
  readonly last: LastTasks;
  /** Reports an object that cannot be read. The mesh keeps its last version, or is without it. */
  readonly onDamage?: OnDamage;
}

/** The state of a node as it concerns one task. With `live-restore` or without a daemon, its tasks may differ. */
function conditionOf(task: Task, node: Node, facts: EndpointEvidence): NodeCondition {
  const suspected = facts.suspicions.get(task.id)?.condition;
  if (facts.lost.has(task.id)) return suspected ?? "lost";
  if (isDownWith(task, node)) {
    if (lacksRuntime(node)) return "Engine away";
    return facts.answering.has(task.id) ? "returning" : (suspected ?? "lost");
  }
  if (task.status.interrupted === true) return "Engine stopping";
  if (suspected === "returning") return suspected;
  return node.status.state === "unknown" ? "daemon away" : "ready";
}

/**
 * The endpoint of one of a service's tasks. Undefined if it has none, which resets its connections.
 *
 * It is `starting` from its assignment on, so that all nodes know its address and can use it as soon as its own node
 * announces it as ready. If it must stop before, it is draining, since that announcement may have reached all nodes except
 * this manager.
 */
export function endpointState(
  task: Task,
  node: Node,
  facts: EndpointFacts,
  ofService: readonly Task[],
): Pick<MeshEndpoint, "state" | "suspect"> | undefined {
  const { state, unhealthy, interrupted } = task.status;
  if (isOver(task) || !isTaskStateAtLeast(state, "assigned")) return undefined;
  const { newConnections, openConnections } = NODE_STATES[conditionOf(task, node, facts)];
  if (openConnections === "reset") return undefined;
  if (openConnections === "kept until replaced" && isReplaced(task, ofService)) return undefined;
  const wouldServe = !unhealthy && !interrupted && (isWanted(task) || facts.last.has(task.id));
  if (!wouldServe) return { state: "draining" };
  if (newConnections === "served") return { state: state === "running" ? "live" : "starting" };
  return { state: "draining", ...present({ suspect: newConnections === "last resort" }) };
}

/** A task with local data stays wanted beside its replacement. */
function isReplaced(task: Task, ofService: readonly Task[]): boolean {
  const replaces = (other: Task) =>
    other.slot === task.slot &&
    other.status.state === "running" &&
    isWanted(other) &&
    !isGivenUp(other);
  return !isWanted(task) || (isGivenUp(task) && ofService.some(replaces));
}

function isGivenUp({ orchestration }: Task): boolean {
  return orchestration?.isGivenUp === true;
}

/** A user's own container has no task. Its attachment's ID identifies the endpoint. */
export function asEndpoint(attachmentID: AttachmentID): TaskID {
  return attachmentID as string as TaskID;
}

/**
 * Whether one of the service's tasks is ended from outside, and its successor does not run yet. Clients wait
 * meanwhile.
 */
export function interruptionOf(tasks: readonly Task[]): { readonly interrupted?: true } {
  const isInterrupted = tasks.some((task) => {
    if (!isWanted(task)) return false;
    if (isOver(task) || task.status.interrupted === true) return isSucceededSoon(task);
    return task.orchestration?.isAwaited === true && task.status.state !== "running";
  });
  return isInterrupted ? { interrupted: true } : {};
}

/** Tasks that must stop and are the last of their services to serve, until their nodes report them as renewed. */
export type LastTasks = ReadonlyMap<TaskID, Task>;
