/** Decides whether a task gets new connections, for published ports and overlay networks alike. Pure. */
import type { AttachmentID, TaskID } from "../../../base/ids.ts";
import { isTaskStateAtLeast, type Node, type Task } from "../../../shared/cluster/objects.ts";
import {
  isDownWith,
  isOver,
  isSucceededAtOnce,
  isWanted,
  lacksRuntime,
} from "../../../shared/cluster/tasks/task-lifecycle.ts";
import type { OnDamage } from "../damaged-objects.ts";

/** Results of probing the endpoints of nodes whose daemon does not answer. */
export interface EndpointEvidence {
  /** Endpoints without an answer. */
  readonly lost: ReadonlySet<TaskID>;
  /** Endpoints that answered: their host lives, and their connections may continue. */
  readonly answering: ReadonlySet<TaskID>;
}

/** Everything that decides about an endpoint. */
export interface EndpointFacts extends EndpointEvidence {
  readonly last: LastTasks;
  /** Reports an object that cannot be read. The mesh keeps its last version, or is without it. */
  readonly onDamage?: OnDamage;
}

/**
 * An unknown node still serves, so that no client notices the restart of a daemon or a manager. A node that is down loses
 * its endpoints and their connections. The connections stay if the endpoints answer, or if only the node's Engine is away.
 */
export function endpointState(
  task: Task,
  node: Node,
  facts: EndpointFacts,
): "live" | "draining" | undefined {
  if (facts.lost.has(task.id)) return undefined;
  if (isDownWith(task, node)) {
    return facts.answering.has(task.id) || lacksRuntime(node) ? "draining" : undefined;
  }
  if (task.status.unhealthy === true || task.status.interrupted === true) return "draining";
  return isWanted(task) || facts.last.has(task.id) ? "live" : "draining";
}

/** A user's own container has no task. Its attachment's ID identifies the endpoint. */
export function asEndpoint(attachmentID: AttachmentID): TaskID {
  return attachmentID as string as TaskID;
}

/**
 * The same for a task that may not run yet. It is `starting` from its assignment on, so that all nodes know its address and
 * can use it as soon as its own node announces it as ready. If it must stop before, it is draining, since that announcement
 * may have reached all nodes except this manager.
 */
export function startingOrState(
  task: Task,
  node: Node,
  facts: EndpointFacts,
): "starting" | "live" | "draining" | undefined {
  if (isOver(task) || !isTaskStateAtLeast(task.status.state, "assigned")) return undefined;
  const state = endpointState(task, node, facts);
  return state === "live" && task.status.state !== "running" ? "starting" : state;
}

/**
 * Whether one of the service's tasks is ended from outside, and its immediate successor does not run yet. Clients wait
 * meanwhile.
 */
export function interruptionOf(tasks: readonly Task[]): { readonly interrupted?: true } {
  const isInterrupted = tasks.some((task) => {
    if (!isWanted(task)) return false;
    if (isOver(task) || task.status.interrupted === true) return isSucceededAtOnce(task);
    return task.orchestration?.isAwaited === true && task.status.state !== "running";
  });
  return isInterrupted ? { interrupted: true } : {};
}

/** Tasks that must stop and are the last of their services to serve, until their nodes report them as renewed. */
export type LastTasks = ReadonlyMap<TaskID, Task>;
