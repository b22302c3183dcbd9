/** Finds what keeps an update from its end when a new task has no node. */

import { presenceOf } from "../../../shared/cluster/nodes/node-state.ts";
import { isUnderWay, type Service, type Task } from "../../../shared/cluster/objects.ts";
import { isStopFirst } from "../../../shared/cluster/services/update-config.ts";
import {
  hasEnded,
  isWanted,
  replacesServingTask,
} from "../../../shared/cluster/tasks/task-lifecycle.ts";
import { isCanary, slotKeyOf } from "../../orchestrator/slots/slots.ts";
import { isRefused } from "../../orchestrator/updates/missing-room.ts";
import { FreedRoom } from "../../scheduler/freed-room.ts";
import { holdsRoom } from "../../scheduler/node-info.ts";
import type { Snapshot } from "../../store/store.ts";
import type { Cause } from "../cause.ts";
import { advice, update } from "../commands.ts";
import { nodeOf, type Subject } from "../subject.ts";

/** The refused task for which the update waits. A wait for the room of a stopping predecessor is part of the update. */
export function stallingTaskOf(snapshot: Snapshot, service: Service): Task | undefined {
  if (!isUnderWay(service.updateStatus)) return undefined;
  const tasks = snapshot
    .tasksOfService(service.id)
    .filter((task) => !hasEnded(task) && presenceOf(task, nodeOf(snapshot, task)) !== "absent");
  const stopping = new Set(tasks.filter((task) => !isWanted(task)).map(slotKeyOf));
  const latest = tasks.filter(
    (task) =>
      task.specVersion.index === service.specVersion.index && isWanted(task) && !isCanary(task),
  );
  const refused = latest.filter((task) => isRefused(task) && !stopping.has(slotKeyOf(task)));
  const replacement = refused.find(replacesServingTask);
  // The update passes the other slots, but its version has to run in one.
  return replacement ?? (refused.length === latest.length ? refused[0] : undefined);
}

/** Advises stop-first for the tasks that would fit in the place of their own running predecessors. */
export function withOrderFix(subject: Subject, causes: readonly Cause[]): readonly Cause[] {
  const { snapshot, service, running } = subject;
  if (isStopFirst(service)) return causes;
  const oldTasks = new Map(running.map((task) => [slotKeyOf(task), task]));
  // The tasks of one cause have the same obstacle, so one of them decides.
  const awaitsPredecessor = ({ taskIDs }: Cause) => {
    const task = taskIDs
      .flatMap((id) => snapshot.get("task", id) ?? [])
      .find((each) => isRefused(each) && !isCanary(each) && oldTasks.has(slotKeyOf(each)));
    const old = task && oldTasks.get(slotKeyOf(task));
    if (task === undefined || old?.nodeID === undefined) return false;
    const room = new FreedRoom(snapshot, (each) => each !== old && holdsRoom(each));
    return room.fits({ ...task, nodeID: old.nodeID });
  };
  const fix = advice`The old task has what the new one needs, and start-first keeps it running. Run ${update(service.spec, "--update-order", "stop-first")}.`;
  return causes.map((one) => (awaitsPredecessor(one) ? { ...one, ...fix } : one));
}
