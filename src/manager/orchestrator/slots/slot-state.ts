/**
 * The states in which a slot needs an action. These are all reasons for which a slot's task is replaced, stopped or
 * started. plan-slots.ts has the action for each state.
 */
import type { NodeID } from "../../../base/ids.ts";
import type { Task } from "../../../shared/cluster/objects.ts";

export type SlotState =
  /** `weft volume move` needs the task's volume without a writer. */
  | { readonly kind: "frozen"; readonly task: Task; readonly nodeID: NodeID }
  /** The task has ended, and its restart policy asks for another attempt. */
  | { readonly kind: "ended"; readonly task: Task }
  /** The task has ended with its host, and the host is back. That is no attempt. */
  | { readonly kind: "rebooted"; readonly task: Task }
  /** The task may not stay on its node, and has to stop before its successor starts. */
  | { readonly kind: "evicted"; readonly task: Task }
  /** The task may not stay on its node, and can continue until its successor runs. */
  | { readonly kind: "leaving"; readonly task: Task }
  /** The task of a global service may not stay on its node, and no other node can take it. */
  | { readonly kind: "closed"; readonly task: Task }
  /** The tasks need no successor: another task has the slot, or the restart policy has ended the slot. */
  | { readonly kind: "unneeded"; readonly tasks: readonly Task[] }
  /** The tasks would repeat the work of a one-shot task, which has completed after all. */
  | { readonly kind: "repeating"; readonly tasks: readonly Task[] }
  /** The latest version can start as soon as these serving tasks of earlier versions have stopped. */
  | { readonly kind: "obstructing"; readonly tasks: readonly Task[] }
  /** The slot has no task of the latest version. */
  | { readonly kind: "outdated" }
  /** The task waits in the desired state READY. Its delay is over, and its predecessors have stopped. */
  | { readonly kind: "startable"; readonly task: Task };

/** Whether the service can afford the state's action. An admitted action uses up its share of the limit. */
export type Limits = (state: SlotState) => boolean;
