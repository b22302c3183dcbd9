/** While an update waits for `weft.after`, a slot keeps its version. The new one may need a migration that has not run. */
import type { Task } from "../../../shared/cluster/objects.ts";
import { isDeferred } from "../../../shared/cluster/tasks/task-lifecycle.ts";
import type { ServiceContext } from "../service-context.ts";
import { isDirty } from "./unavailable-tasks.ts";

/** The context in which the successor of a failed or moved task is made. */
export function successorContext(context: ServiceContext, task: Task): ServiceContext {
  const { service, mustWait } = context;
  if (!mustWait || task.jobIteration !== undefined || isDeferred(task)) return context;
  if (!isDirty(context, task)) return context;
  const spec = { ...service.spec, taskTemplate: task.spec };
  return { ...context, service: { ...service, spec, specVersion: task.specVersion } };
}
