/** The replicas that a node still holds, by its last assignments. They cannot have moved away in order. */
import { isTaskStateAtLeast, type Task } from "../objects.ts";
import { isWanted } from "../tasks/task-lifecycle.ts";
import { followedVolumesOf } from "./local-volumes.ts";

export interface VolumeWriter {
  readonly volume: string;
  readonly service: string;
  readonly slot: number;
}

/** A task that has ended while no manager answered still counts, because it was the last one to write. */
export function volumeWritersAmong(tasks: readonly Task[]): readonly VolumeWriter[] {
  return tasks.flatMap((task) => {
    const { slot, status, orchestration, serviceAnnotations } = task;
    if (slot === undefined || task.jobIteration !== undefined || !isWanted(task)) return [];
    const hasRun = isTaskStateAtLeast(status.state, "running") && status.state !== "rejected";
    if (!hasRun && orchestration?.isAtHome !== true) return [];
    return followedVolumesOf(task)
      .filter(({ isWritten }) => isWritten)
      .map(({ name }) => ({ volume: name, service: serviceAnnotations.name, slot }));
  });
}
