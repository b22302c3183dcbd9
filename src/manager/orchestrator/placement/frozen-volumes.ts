/** Stops the tasks of a volume for the last copy of `weft volume move`. */
import { isTaskStateAtLeast, type Task } from "../../../shared/cluster/objects.ts";
import { isOver, isWanted } from "../../../shared/cluster/tasks/task-lifecycle.ts";
import { freezeOf, volumeMoves } from "../../local-volumes/move-marks.ts";
import type { Snapshot } from "../../store/store.ts";
import { moved } from "../restart.ts";
import type { ServiceContext } from "../service-context.ts";

/**
 * Each successor is bound to the source, and stays pending during the freeze. So it starts there if the move fails, and
 * waits for an absent source as its predecessor would. A complete move binds it to the target.
 */
export function freezeStep(
  context: ServiceContext,
  snapshot: Snapshot,
  tasks: readonly Task[],
): readonly Task[] {
  if (volumeMoves(snapshot).length === 0) return tasks;
  return tasks.flatMap((task): Task | Task[] => {
    const { slot, nodeID, status } = task;
    if (slot === undefined || nodeID === undefined || !isWanted(task) || isOver(task)) return task;
    if (!isTaskStateAtLeast(status.state, "assigned") || !freezeOf(snapshot, task)) return task;
    const next = moved(context, task, { slotOrNode: { slot } }, "ready");
    return [
      { ...task, desiredState: "shutdown" },
      { ...next, nodeID, orchestration: { ...next.orchestration, isAtHome: true } },
    ];
  });
}
