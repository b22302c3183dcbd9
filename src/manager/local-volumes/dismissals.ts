/** Asks the orchestrator to replace a task, because its data is elsewhere or was given up. */
import { present } from "../../base/data/defined.ts";
import { presenceOf } from "../../shared/cluster/nodes/node-state.ts";
import type { Task } from "../../shared/cluster/objects.ts";
import type { Transaction } from "../store/store.ts";

/** The slot then does not wait for the task's absent node either. */
export function dismiss(tx: Transaction, task: Task): void {
  const isGivenUp = presenceOf(task, tx.get("node", task.nodeID ?? "")) !== "present";
  const orchestration = {
    ...task.orchestration,
    isDismissed: true,
    ...present({ isGivenUp }),
  } as const;
  tx.put("task", { ...task, orchestration });
}

/** A job follows with its next run, and the restart condition `none` allows no successor. */
export function mayBeReplaced({ jobIteration, spec }: Task): boolean {
  return jobIteration === undefined && spec.restartPolicy?.condition !== "none";
}
