/** Decides whether a planned move begins, and when a begun one is over. Pure, except for new IDs. */

import { newID, type TaskID } from "../../base/ids.ts";
import { isExpectedBack } from "../../shared/cluster/nodes/node-state.ts";
import {
  isTerminal,
  type Move,
  type MoveResult,
  type MovingTasks,
  type Rebalancing,
  type Service,
  type Task,
} from "../../shared/cluster/objects.ts";
import { isTaskDirty } from "../../shared/cluster/tasks/task-dirty.ts";
import {
  isHealthy,
  isPrepared,
  isServing,
  isWanted,
} from "../../shared/cluster/tasks/task-lifecycle.ts";
import { failureOf } from "../causes/tasks/task-failure.ts";
import { nodeName } from "../causes/words.ts";
import { PULL_MS_MAX } from "../orchestrator/placement/drain-handover.ts";
import { movesStopFirst } from "../orchestrator/placement/trial.ts";
import { blocksSuccessor } from "../orchestrator/slots/starts.ts";
import { hasFailed } from "../orchestrator/slots/task-end.ts";
import { isRefusalFinal } from "../orchestrator/updates/missing-room.ts";
import { monitorMsOf } from "../orchestrator/updates/proof.ts";
import { unavailability } from "../scheduler/filters.ts";
import { nodeInfosOf } from "../scheduler/plan-schedule.ts";
import type { Snapshot } from "../store/store.ts";
import { ServiceSpread } from "./service-spread.ts";
import { movableTaskOf, whyServiceStays } from "./staying.ts";

/** The time in which a move's successor has to be ready, or the move fails. The pull of its image has its own limit. */
export const START_MS_MAX = 300_000;

const MOVED: MoveResult = { kind: "moved" };
const DEGRADED = skipped("another replica does not serve");
const STOPPED = skipped("the rebalancing was stopped");
const REMOVED = skipped("the service was removed");
const CHANGED = skipped("the task has changed since the plan");

export type Step =
  | MoveResult
  | { readonly kind: "begin"; readonly moving: MovingTasks }
  /** The move continues. Without an event, the move may be over after `forMs`. */
  | { readonly kind: "wait"; readonly forMs?: number };

/** The step for the first move without a result. `waitedMs` is the time since one of its two tasks changed its state. */
export function nextStep(snapshot: Snapshot, rebalancing: Rebalancing, waitedMs: number): Step {
  const { moves, results, moving } = rebalancing;
  const move = moves[results.length] as Move;
  if (moving === undefined) return beginning(snapshot, rebalancing, move);
  const successor = snapshot.get("task", moving.successorID);
  const old = snapshot.get("task", moving.taskID);
  const nodes = new Map(snapshot.list("node").map((node) => [node.id as string, node]));
  const service = snapshot.get("service", move.serviceID);
  if (service && successor && successor.orchestration?.onTrialFor === undefined) {
    // The orchestrator has given it the slot. The next move may need the old task's resources.
    if (rebalancing.isStopped === true) return isWanted(successor) ? MOVED : STOPPED;
    if (old !== undefined && blocksSuccessor(old, nodes) && isWanted(successor))
      return { kind: "wait" };
    return resultInSlot(service, successor, waitedMs);
  }
  const obstacle = obstacleOf(snapshot, rebalancing, move);
  if (obstacle !== undefined) return obstacle;
  if (service === undefined || old === undefined || !isWanted(old)) return CHANGED;
  // A new constraint may exclude the node of only one of them.
  const isDirty = (task: Task) => isTaskDirty(service, task, nodes.get(task.nodeID ?? ""));
  if (isDirty(old) || (successor !== undefined && isDirty(successor))) return CHANGED;
  if (successor === undefined && !isServing(old, nodes)) return changeOf(snapshot, move);
  if (successor !== undefined && !isWanted(successor)) return CHANGED;
  if (successor !== undefined && isRefusalFinal({ nodes }, successor)) {
    return failed(successor.status.err ?? "the new task has no address");
  }
  if (successor !== undefined && isPrepared(successor) && waitedMs >= START_MS_MAX) return DEGRADED;
  return trialResult(successor, waitedMs);
}

/**
 * The result of a move whose successor has the slot. With stop-first, the successor starts only when it has the slot. It
 * is monitored before the next task moves.
 */
function resultInSlot(service: Service, successor: Task, waitedMs: number): Step {
  if (!isWanted(successor) && !hasFailed(successor)) return CHANGED;
  if (!isHealthy(successor)) return trialResult(successor, waitedMs);
  const leftMs = movesStopFirst(service) ? monitorMsOf(service, successor) - waitedMs : 0;
  return leftMs > 0 ? { kind: "wait", forMs: leftMs } : MOVED;
}

function beginning(snapshot: Snapshot, rebalancing: Rebalancing, move: Move): Step {
  const obstacle = obstacleOf(snapshot, rebalancing, move) ?? earlierFailure(rebalancing, move);
  if (obstacle !== undefined) return obstacle;
  // After a restart, the manager knows the nodes' states only when they have connected.
  const ends = [move.from, move.to].flatMap((id) => snapshot.get("node", id) ?? []);
  if (ends.some(isExpectedBack)) return { kind: "wait" };
  const service = snapshot.get("service", move.serviceID);
  const slot = snapshot.tasksOfService(move.serviceID).filter((task) => task.slot === move.slot);
  const task = service && movableTaskOf(snapshot, service, slot);
  if (service === undefined || task?.nodeID !== move.from) return changeOf(snapshot, move);
  const infos = nodeInfosOf(snapshot, []);
  const spread = new ServiceSpread(snapshot, infos, service, task);
  const targets = [infos.get(move.to) ?? []].flat();
  if (spread.improvement(task, targets) === undefined) {
    return skipped(spread.refusal(task, targets) ?? "the move would not improve the spread");
  }
  return { kind: "begin", moving: { taskID: task.id, successorID: newID<TaskID>() } };
}

/** What ends a move before its successor has the slot. */
function obstacleOf(
  snapshot: Snapshot,
  { isStopped }: Rebalancing,
  { serviceID, to }: Move,
): MoveResult | undefined {
  if (isStopped === true) return STOPPED;
  const service = snapshot.get("service", serviceID);
  if (service === undefined) return REMOVED;
  const reason = whyServiceStays(service);
  if (reason !== undefined) return skipped(`the service stays: ${reason}`);
  const node = snapshot.get("node", to);
  if (node === undefined) return skipped("the node was removed");
  const takesTasks = unavailability(node) === undefined || isExpectedBack(node);
  return takesTasks ? undefined : skipped(`node ${nodeName(node)} takes no tasks`);
}

/** The result for an old task that cannot move any more. The task itself may be unchanged. */
function changeOf(snapshot: Snapshot, { from }: Move): MoveResult {
  const node = snapshot.get("node", from);
  if (node === undefined || unavailability(node) === undefined) return CHANGED;
  return skipped(`its node ${nodeName(node)} is not ready and active`);
}

/** The result of an earlier failed move of the service to this node. A service is tried only once on a node where it fails. */
function earlierFailure({ moves, results }: Rebalancing, move: Move): MoveResult | undefined {
  const hasFailed = results.some(
    ({ kind }, at) =>
      kind === "failed" && moves[at]?.serviceID === move.serviceID && moves[at].to === move.to,
  );
  return hasFailed ? skipped("another task of the service has failed on that node") : undefined;
}

function trialResult(successor: Task | undefined, waitedMs: number): Step {
  const { state = "new", unhealthy = false } = successor?.status ?? {};
  if (successor !== undefined && isTerminal(state)) return failed(failureOf(successor).problem);
  if (unhealthy) return failed("the new task fails its health check");
  if (state === "running") return { kind: "wait" };
  const limitMs = state === "preparing" ? PULL_MS_MAX : START_MS_MAX;
  if (waitedMs < limitMs) return { kind: "wait", forMs: limitMs - waitedMs };
  return failed(`the new task was still ${state} after ${limitMs / 60_000} minutes`);
}

function skipped(reason: string): MoveResult {
  return { kind: "skipped", reason };
}

function failed(reason: string): MoveResult {
  return { kind: "failed", reason };
}
