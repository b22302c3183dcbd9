/**
 * The states in which a slot needs an action. plan-slots.ts has the actions that create or start a task. Only canaries,
 * rebalancing and the guard of volumes change a desired state without these states, and the README says why.
 */
import type { NodeID } from "../../../base/ids.ts";
import type { Task } from "../../../shared/cluster/objects.ts";

export type SlotState =
  /** `weft volume move` needs the task's volume without a writer. */
  | { readonly kind: "frozen"; readonly task: Task; readonly nodeID: NodeID }
  /** The task has ended, and its restart policy asks for another attempt. */
  | { readonly kind: "exited"; readonly task: Task }
  /** The task has ended with its host, and the host is back. That is no attempt. */
  | { readonly kind: "rebooted"; readonly task: Task }
  /** The task may not stay on its node, and has to stop before its successor starts. */
  | { readonly kind: "evicted"; readonly task: Task }
  /** The task may not stay on its node, and can continue until its successor runs. */
  | { readonly kind: "leaving"; readonly task: Task }
  /** The task of a global service may not stay on its node, and no other node can take it. */
  | { readonly kind: "closed"; readonly task: Task }
  | Ending<"unneeded" | "repeating" | "obstructing">
  /** The slot has no task of the latest version. */
  | { readonly kind: "outdated" }
  /** The task waits in the desired state READY. Its delay is over, and its predecessors have stopped. */
  | { readonly kind: "startable"; readonly task: Task };

/** The states whose action only ends tasks, each with the tasks' new desired state. A removed task leaves no history. */
const ENDINGS = {
  /** The tasks need no successor: another task has the slot, or the restart policy has ended the slot. */
  unneeded: "shutdown",
  /** The tasks would repeat the work of a one-shot task, which has completed after all. */
  repeating: "remove",
  /** The latest version can start as soon as these serving tasks of earlier versions have stopped. */
  obstructing: "shutdown",
  /** The node with the slot's data has returned. The tasks are its task's replacements, or cannot continue there. */
  reclaimed: "shutdown",
  /** The service has no such slot any more: it has shrunk, is held or is gone. */
  surplus: "remove",
  /** A later version or a job's later run has made the unfinished tasks pointless. */
  superseded: "remove",
} as const;

interface Ending<Kind = keyof typeof ENDINGS> {
  readonly kind: Kind;
  readonly tasks: readonly Task[];
}

export function endedAs(kind: Ending["kind"], task: Task): Task {
  return { ...task, desiredState: ENDINGS[kind] };
}

/** For the states that are read before an update's verdict, because they change which tasks it judges. */
export function afterEnding(all: readonly Task[], { kind, tasks }: Ending): readonly Task[] {
  if (tasks.length === 0) return all;
  const ending = new Set(tasks);
  return all.map((task) => (ending.has(task) ? endedAs(kind, task) : task));
}

/** Whether the service can afford the state's action. An admitted action uses up its share of the limit. */
export type Limits = (state: SlotState) => boolean;
