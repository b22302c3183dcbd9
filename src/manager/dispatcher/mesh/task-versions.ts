/** Numbers the versions that a service's tasks run, so that proxies can repeat a request at another one. Pure. */
import type { Task } from "../../../shared/cluster/objects.ts";
import { differenceOf } from "../../../shared/cluster/tasks/task-dirty.ts";
import { isInPhase } from "../../../shared/cluster/tasks/task-lifecycle.ts";

/**
 * Each task's version, from 1 for the oldest. Empty for one version. Scaling and a new placement change no container, and
 * make no version.
 */
export function versionsOf(tasks: readonly Task[]): ReadonlyMap<Task, number> {
  const present = tasks
    .filter((task) => isInPhase(task, "starting", "running", "stopping"))
    .toSorted((a, b) => a.specVersion.index - b.specVersion.index);
  const firsts: Task[] = [];
  const versions = new Map<Task, number>();
  for (const task of present) {
    const isSame = ({ spec, specVersion }: Task) =>
      specVersion.index === task.specVersion.index || differenceOf(spec, task.spec) !== "container";
    if (!firsts.some(isSame)) firsts.push(task);
    versions.set(task, firsts.findIndex(isSame) + 1);
  }
  return firsts.length > 1 ? versions : new Map();
}
