/** Stops the tasks of a volume for the last copy of `weft volume move`. */
import type { NodeID } from "../../../base/ids.ts";
import type { Task } from "../../../shared/cluster/objects.ts";
import { isInPhase } from "../../../shared/cluster/tasks/task-lifecycle.ts";
import { freezeOf } from "../../local-volumes/move-marks.ts";
import type { SlotContext } from "../service-context.ts";
import type { SlotState } from "../slots/slot-state.ts";
import type { Slot } from "../slots/slots.ts";

export function frozenIn({ snapshot }: SlotContext, { wanted }: Slot): SlotState | undefined {
  const task = wanted.find(
    (each) =>
      each.spec.containerSpec.mounts !== undefined &&
      each.slot !== undefined &&
      each.jobIteration === undefined &&
      isInPhase(each, "starting", "running", "stopping") &&
      freezeOf(snapshot, each),
  );
  return task?.nodeID && { kind: "frozen", task, nodeID: task.nodeID };
}

/**
 * Binds a successor to the source, where it stays pending during the freeze. So it starts there if the move fails, and
 * waits for an absent source as its predecessor would. A complete move binds it to the target.
 */
export function atSource(task: Task, nodeID: NodeID): Task {
  return { ...task, nodeID, orchestration: { ...task.orchestration, isAtHome: true } };
}
