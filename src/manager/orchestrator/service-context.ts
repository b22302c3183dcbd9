/** The data that each step of a plan needs: the service, the nodes, and the time. */

import type { NodeID } from "../../base/ids.ts";
import { LABELS } from "../../shared/cluster/labels/label-table.ts";
import type { Node, Service, Task } from "../../shared/cluster/objects.ts";
import { isTaskDirty } from "../../shared/cluster/tasks/task-dirty.ts";
import type { Snapshot } from "../store/store.ts";
import type { Deadlines } from "./delays.ts";

/** New tasks of one service in one plan. Their creation triggers the next plan, which continues. */
export const NEW_TASKS_MAX = 5_000;

/** A step receives the service's tasks and returns them as they should be. It writes nothing. */
export type Step = (context: ServiceContext, tasks: readonly Task[]) => readonly Task[];

export interface ServiceContext {
  readonly snapshot: Snapshot;
  readonly service: Service;
  readonly nodes: ReadonlyMap<string, Node>;
  /** Includes the tasks of other services. */
  readonly tasksOfNode: (nodeID: string) => readonly Task[];
  readonly deadlines: Deadlines;
  /** The store's revision in which the plan will be written. */
  readonly nextRevision: number;
  /** New tasks and the update wait for the services in `weft.after`. */
  readonly awaitsDependencies: boolean;
}

/** The part of the context that readers outside a plan have too. */
export type ServiceOnNodes = Pick<ServiceContext, "service" | "nodes">;

/** The context of the decisions for single slots. */
export interface SlotContext extends ServiceContext {
  /** The service's tasks before these decisions. */
  readonly tasks: readonly Task[];
  readonly rules: PlacementRules;
}

/** A service and all its tasks as they should be. */
export interface Planned {
  readonly tasks: readonly Task[];
  readonly service: Service;
}

/** Rules for a task's slot or node, which depend on the service's mode. */
export interface PlacementRules {
  /** Whether the task has to leave its node. */
  readonly mustLeave: (task: Task) => boolean;
  /** Whether another task may take its slot. */
  readonly mayReplace: (task: Task) => boolean;
}

/** The slot of a replica, or the node of a global task. */
export type SlotOrNode = { readonly slot: number } | { readonly nodeID: NodeID };

/** The slots that a service should have. */
export interface WantedSlots {
  /** The service's tasks. Those of surplus slots are marked for removal. */
  readonly kept: readonly Task[];
  /** The slots that need a first task. */
  readonly vacancies: readonly SlotOrNode[];
}

/** Whether the task's version differs from the service's latest one. */
export function isDirty({ service, nodes }: ServiceOnNodes, task: Task): boolean {
  return isTaskDirty(service, task, nodes.get(task.nodeID ?? ""));
}

/** Whether the service's new tasks are prepared, and not started. */
export function isHeldPrepared({ spec }: Service): boolean {
  return LABELS.hold.of(spec.labels) === "prepared";
}
