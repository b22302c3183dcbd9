/** Three degrees of a task without room. Each implies the one before: `isRefused`, `isRefusalFinal` and `lacksRoom`. */

import { onceForEach } from "../../../base/data/memo.ts";
import { isExpectedBack } from "../../../shared/cluster/nodes/node-state.ts";
import type { Task } from "../../../shared/cluster/objects.ts";
import { isWanted } from "../../../shared/cluster/tasks/task-lifecycle.ts";
import { FreedRoom } from "../../scheduler/freed-room.ts";
import type { ServiceContext } from "../service-context.ts";

/** A task that waits for room is checked at this interval, because any node, volume or task may change that room. */
export const ROOM_POLL_MS = 2_000;

/** Whether the allocator has found no address for the task, or the scheduler no node. */
export function isRefused(task: Task): boolean {
  const { state, err } = task.status;
  return lacksAddress(task) || (state === "pending" && err !== undefined);
}

export function lacksAddress({ status }: Task): boolean {
  return status.state === "new" && status.fullNetworks !== undefined;
}

/** Whether the task is refused, and no node is expected back. A new manager first refuses all tasks, until the nodes have connected. */
export function isRefusalFinal({ nodes }: Pick<ServiceContext, "nodes">, task: Task): boolean {
  return isRefused(task) && ![...nodes.values()].some(isExpectedBack);
}

/** Whether the refusal is final, and the task fits nowhere even after the stopping tasks have stopped. */
export function lacksRoom(context: ServiceContext, task: Task): boolean {
  if (!isRefusalFinal(context, task)) return false;
  if (task.status.state !== "pending" || !roomAfterStops(context).fits(task)) return true;
  context.deadlines.planAgainIn(ROOM_POLL_MS);
  return false;
}

const roomAfterStops = onceForEach(
  ({ snapshot }: ServiceContext) => new FreedRoom(snapshot, isWanted),
);
