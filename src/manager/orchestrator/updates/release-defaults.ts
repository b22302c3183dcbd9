/** Keeps the defaults of `weft deploy` from halting an update that could go on. Pure. */
import type { Service, Task } from "../../../shared/cluster/objects.ts";
import { releaseDefaultsOf } from "../../../shared/cluster/services/update-config.ts";
import { isHealthy } from "../../../shared/cluster/tasks/task-lifecycle.ts";
import { isDirty, type ServiceContext } from "../service-context.ts";
import { lacksRoom } from "./missing-room.ts";
import { hasLasted } from "./proof.ts";

/**
 * 1. If a new task has no room beside the old ones, the old tasks stop first after all.
 * 2. If a failure has paused the update and the new tasks have recovered, it continues.
 */
export function withReleaseDefaults(context: ServiceContext, wanted: readonly Task[]): Service {
  const { service } = context;
  const defaults = releaseDefaultsOf(service);
  const { updateStatus: status } = service;
  if (defaults === undefined || status === undefined) return service;
  const latest = wanted.filter((task) => !isDirty(context, task));
  const { startsFirst, ...others } = defaults;
  if (
    startsFirst &&
    latest.length < wanted.length &&
    latest.some((task) => lacksRoom(context, task))
  )
    return { ...service, releaseDefaults: others };
  const isPaused = status.state === "paused" || status.state === "rollback_paused";
  const hasRecovered = (task: Task) => isHealthy(task) && hasLasted(context, task);
  if (!defaults.resumes || !isPaused || status.failedTasks === undefined) return service;
  if (status.awaitedTask !== undefined || latest.length === 0 || !latest.every(hasRecovered))
    return service;
  const progress =
    status.state === "paused"
      ? ({ state: "updating", message: "update in progress" } as const)
      : ({ state: "rollback_started", message: "rollback in progress" } as const);
  return { ...service, updateStatus: { ...status, ...progress } };
}
