/** Reads the cluster's latest rebalancing. */
import type { Cluster, Move, MovingTasks, Rebalancing } from "../../../shared/cluster/objects.ts";
import { sameValue } from "../../../shared/cluster/same-value.ts";
import type { Change, Snapshot } from "../store.ts";
import { findCluster } from "./finders.ts";

export type BegunMove = Move & MovingTasks;

/** The rebalancing that has moves without a result. A cluster has one at most. */
export function unfinishedRebalancing(snapshot: Snapshot): Rebalancing | undefined {
  const { rebalancing } = findCluster(snapshot) ?? {};
  return rebalancing && rebalancing.results.length < rebalancing.moves.length
    ? rebalancing
    : undefined;
}

export function begunMove(cluster: Cluster | undefined): BegunMove | undefined {
  const { moves = [], results = [], moving } = cluster?.rebalancing ?? {};
  const move = moves[results.length];
  return move && moving && { ...move, ...moving };
}

/** Whether only the rebalancing has changed. That happens at each move, and must not count as a change of settings. */
export function isRebalancingProgress(change: Change): boolean {
  if (change.kind !== "cluster" || change.action !== "update") return false;
  const { object, old } = change;
  const ignored = { rebalancing: undefined, version: undefined, updatedAt: undefined };
  return (
    !sameValue(object.rebalancing, old.rebalancing) &&
    sameValue({ ...object, ...ignored }, { ...old, ...ignored })
  );
}
