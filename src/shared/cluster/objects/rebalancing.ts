/** A rebalancing: a list of moves that spread running tasks over the nodes again, and their results. */
import type { NodeID, ServiceID, TaskID } from "../../../base/ids.ts";

/** The task of a slot goes to another node. */
export interface Move {
  readonly serviceID: ServiceID;
  /** The service may be removed before its move is shown. */
  readonly serviceName: string;
  readonly slot: number;
  readonly from: NodeID;
  readonly to: NodeID;
}

/** `failed`: the successor did not work. `skipped`: the cluster has changed since the plan. */
export type MoveResult =
  { readonly kind: "moved" } | { readonly kind: "failed" | "skipped"; readonly reason: string };

/** The two tasks of the move in progress. The orchestrator creates the successor with this ID. */
export interface MovingTasks {
  readonly taskID: TaskID;
  readonly successorID: TaskID;
}

export interface Rebalancing {
  readonly id: string;
  /** Written once: by the API, or by the rebalancer for services with `weft.rebalance=auto`. */
  readonly moves: readonly Move[];
  /** Written by the API. No further task is moved. */
  readonly isStopped?: true;
  /** One for each move that is over, in the same order. Written by the rebalancer. */
  readonly results: readonly MoveResult[];
  /** Set when the first move without a result has begun. Written by the rebalancer. */
  readonly moving?: MovingTasks;
}
