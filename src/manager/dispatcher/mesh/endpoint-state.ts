/** Decides whether a task gets new connections, for published ports and overlay networks alike. Pure. */

import { present } from "../../../base/data/defined.ts";
import type { AttachmentID, TaskID } from "../../../base/ids.ts";
import { hasBrokenPath } from "../../../shared/cluster/nodes/network-problems.ts";
import { nodeStateOf, presenceOf } from "../../../shared/cluster/nodes/node-state.ts";
import type { Node, Task } from "../../../shared/cluster/objects.ts";
import {
  clientsAwaitSuccessor,
  hasEnded,
  isInPhase,
  isWanted,
} from "../../../shared/cluster/tasks/task-lifecycle.ts";
import { type MeshEndpoint } from "../../../shared/mesh/mesh.ts";
import type { OnDamage } from "../damaged-objects.ts";
import type { Suspicion, Suspicions } from "../nodes/suspicions.ts";
import { isPausedBesideReplica } from "./paused-tasks.ts";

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

/** What the store and the probes together say about a task. A suspected task keeps its connections, and a lost one does not. */
type Reach = "reached" | "Engine away" | Suspicion["condition"] | "lost";

/** A suspicion does not expire while only the leader's path to the node is broken. */
export function suspicionOf(
  endpoint: TaskID,
  node: Node,
  { suspicions }: EndpointEvidence,
): Suspicion["condition"] | undefined {
  return suspicions.get(endpoint)?.condition ?? (hasBrokenPath(node) ? "unreachable" : undefined);
}

function reachOf(task: Task, node: Node, facts: EndpointEvidence): Reach {
  const suspected = suspicionOf(task.id, node, facts);
  if (facts.lost.has(task.id)) return suspected ?? "lost";
  switch (presenceOf(task, node)) {
    case "present":
      return suspected === "returning" ? suspected : "reached";
    case "absent":
    case "orphaned":
      if (nodeStateOf(node).kind === "Engine away") return "Engine away";
      return facts.answering.has(task.id) ? "returning" : (suspected ?? "lost");
  }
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
  if (!isInPhase(task, "starting", "running", "stopping")) return undefined;
  const wouldServe = !unhealthy && !interrupted && (isWanted(task) || facts.last.has(task.id));
  // A suspect gets new connections only if its service has no other task.
  const suspect = { state: "draining", ...present({ suspect: wouldServe }) } as const;
  switch (reachOf(task, node, facts)) {
    case "reached":
      if (!wouldServe) return { state: "draining" };
      if (state !== "running") return { state: "starting" };
      return isPausedBesideReplica(task, ofService) ? suspect : { state: "live" };
    case "Engine away":
      return { state: "draining" };
    case "returning":
      return suspect;
    case "unreachable":
    case "hung":
      if (isReplaced(task, ofService)) return undefined;
      // Requests for a host name would wait for a suspect, also on the nodes that reach it.
      return wouldServe && hasBrokenPath(node) && runsOnlyThere(task, ofService)
        ? { state: "live" }
        : suspect;
    case "lost":
      return undefined;
  }
}

/** Whether the task runs, and its service runs on no other node. */
function runsOnlyThere({ nodeID, status }: Task, ofService: readonly Task[]): boolean {
  const runsElsewhere = (other: Task) => other.nodeID !== nodeID && isInPhase(other, "running");
  return status.state === "running" && !ofService.some(runsElsewhere);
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
    if (hasEnded(task) || task.status.interrupted === true) return clientsAwaitSuccessor(task);
    return task.orchestration?.isAwaited === true && task.status.state !== "running";
  });
  return isInterrupted ? { interrupted: true } : {};
}

/** Tasks that must stop and are the last of their services to serve, until their nodes report them as renewed. */
export type LastTasks = ReadonlyMap<TaskID, Task>;
