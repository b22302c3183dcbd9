/**
 * A node's state as the managers know it, and what that state means for a task on the node. The store has only Docker's
 * `ready`, `unknown` and `down`, with a message for users. `nodeStateOf` alone derives a state from both.
 */
import { defined } from "../../../base/data/defined.ts";
import type { Node, NodeStatus, Task } from "../objects.ts";
import { statusMessageKind } from "../stored-texts.ts";

/** A node's availability is a user's choice, and no part of its state. */
export type NodeState =
  /** The node has a session, and its Engine answers. */
  | { readonly kind: "ready" }
  /** The node has its certificate, and has had no session. Its join is not finished, or has failed. */
  | { readonly kind: "never connected"; readonly hasTimedOut: boolean }
  /** The node has lost its session a short time ago, as in a restart of its daemon or of the manager. */
  | ({ readonly kind: "reconnecting" } & WithoutSession)
  /** The daemon has been away for longer than a restart takes. Tasks continue, but none starts or stops. */
  | ({ readonly kind: "daemon away"; readonly lostTasks: readonly string[] } & WithoutSession)
  /** The node has a session, and its Engine does not answer. With `live-restore`, some tasks survive that. */
  | { readonly kind: "Engine away"; readonly survivingTasks?: readonly string[] }
  /**
   * The host has crashed, is paused or is cut off. On a hung host only the kernel answers. For three heartbeat periods the
   * node is only suspected: it gets no clients, and keeps its tasks.
   */
  | { readonly kind: "unreachable"; readonly isHung: boolean; readonly isSuspected: boolean }
  /** The node has left the cluster. It is listed until a user removes it, and its host joins again as a new node. */
  | { readonly kind: "left" }
  | { readonly kind: "removed" };

interface WithoutSession {
  /** Set if the Engine was away before the session ended: the tasks that still ran. */
  readonly survivingTasks?: readonly string[];
}

type StoredState = Pick<Node, "description"> & { readonly status: Omit<NodeStatus, "addr"> };

const READY: NodeState = { kind: "ready" };

export function nodeStateOf(node: StoredState | undefined): NodeState {
  if (node === undefined) return { kind: "removed" };
  const { state, message, lostTasks } = node.status;
  if (state === "ready") return READY;
  const reason = statusMessageKind(message);
  if (state === "down" && reason === "left") return { kind: "left" };
  if (node.description === undefined)
    return { kind: "never connected", hasTimedOut: state === "down" };
  const { runtimeProblem, survivingTasks } = node.description;
  if (state === "down" && runtimeProblem !== undefined && message === runtimeProblem)
    return { kind: "Engine away", ...defined({ survivingTasks }) };
  if (state === "down" || reason === "silentHost" || reason === "hung")
    return { kind: "unreachable", isHung: reason === "hung", isSuspected: state !== "down" };
  const known: WithoutSession =
    runtimeProblem === undefined ? {} : { survivingTasks: survivingTasks ?? [] };
  return lostTasks === undefined
    ? { kind: "reconnecting", ...known }
    : { kind: "daemon away", lostTasks, ...known };
}

/** Whether the node is silent, and has not been so for long enough to be down. */
export function isSuspected(node: Node | undefined): boolean {
  const state = nodeStateOf(node);
  return state.kind === "unreachable" && state.isSuspected;
}

/** Whether the node has been out of touch for so short a time that no decision should count on its absence. */
export function isExpectedBack(node: Node | undefined): boolean {
  return nodeStateOf(node).kind === "reconnecting" || isSuspected(node);
}

export function isDownOrSuspected(node: Node | undefined): boolean {
  return node?.status.state === "down" || isSuspected(node);
}

/** Whether the node has last reported that its host shuts down, or that its tasks have ended with its Engine. */
export function hasNoTasksLeft(node: Node | undefined): boolean {
  const { isShuttingDown, runtimeProblem, survivingTasks } = node?.description ?? {};
  return isShuttingDown === true || (runtimeProblem !== undefined && survivingTasks === undefined);
}

export type Presence =
  /** The task's stored status counts. That includes a task that has no node yet. */
  | "present"
  /** Nothing shows that the task still runs or can start. It may return with its node. */
  | "absent"
  /** The task's node has left or was removed, so nobody will report the task's end. */
  | "orphaned";

/** `node` is the task's own node. */
export function presenceOf(task: Task, node: Node | undefined): Presence {
  if (task.nodeID === undefined) return "present";
  const state = nodeStateOf(node);
  switch (state.kind) {
    case "ready":
      return "present";
    case "never connected":
      return state.hasTimedOut ? "absent" : "present";
    case "reconnecting":
      return state.survivingTasks?.includes(task.id) === false ? "absent" : "present";
    case "daemon away": {
      const answers = task.status.state === "running" && !state.lostTasks.includes(task.id);
      return answers && state.survivingTasks?.includes(task.id) !== false ? "present" : "absent";
    }
    case "Engine away":
      return state.survivingTasks?.includes(task.id) === true ? "present" : "absent";
    case "unreachable":
      return "absent";
    case "left":
    case "removed":
      return "orphaned";
  }
}

/**
 * `presenceOf` as Docker's API shows it. A suspicion changes nothing there, because a proxy that polls keeps what it
 * saw. A task that has lost its slot is absent, as with `weft.failover.after=0`.
 */
export function shownPresenceOf(task: Task, node: Node | undefined): Presence {
  const keepsSlot = task.orchestration?.isGivenUp !== true;
  return isSuspected(node) && keepsSlot ? "present" : presenceOf(task, node);
}

/** `presenceOf` for a caller that has all nodes by their IDs. */
export function presenceIn(nodes: ReadonlyMap<string, Node>, task: Task): Presence {
  return presenceOf(task, nodes.get(task.nodeID ?? ""));
}

/** Whether the node is not drained, and could start a task now or after it has reconnected. True for a paused node too. */
export function canHostTasks(node: Node | undefined): boolean {
  switch (nodeStateOf(node).kind) {
    case "ready":
    case "reconnecting":
      return node?.spec.availability !== "drain";
    case "never connected":
    case "daemon away":
    case "Engine away":
    case "unreachable":
    case "left":
    case "removed":
      return false;
  }
}

/** Whether a user has declared that no task should wait for the node. */
export function isDrainedOrGone(node: Node | undefined): boolean {
  const { kind } = nodeStateOf(node);
  return kind === "left" || kind === "removed" || node?.spec.availability === "drain";
}

/** Whether the node has failed with all of its tasks. */
export function servesNothing(state: NodeState): boolean {
  switch (state.kind) {
    case "ready":
    case "reconnecting":
    case "daemon away":
      return false;
    case "never connected":
      return state.hasTimedOut;
    case "Engine away":
      return state.survivingTasks === undefined;
    case "unreachable":
    case "left":
    case "removed":
      return true;
  }
}
