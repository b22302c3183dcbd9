/** The task of `weft run`. It belongs to no service, so nothing counts it as a replica or sends it clients. */
import { defined } from "../../../base/data/defined.ts";
import type { Task } from "../objects.ts";

/** A one-off task in the role of the replica that it imitates, as templates and volumes need it. Other tasks stay as they are. */
export function asReplica(task: Task): Task {
  if (task.oneOff === undefined) return task;
  const { serviceID, serviceAnnotations, slot } = task.oneOff;
  return { ...task, serviceID, serviceAnnotations, ...defined({ slot }) };
}
