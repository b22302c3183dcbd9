/** The effect of the label `weft.hold` on a service's tasks. */
import { LABELS } from "../labels/label-table.ts";
import { isJob, type ServiceSpec } from "../objects.ts";

/** Whether the service keeps no task, not even an ended one. A job has nothing to prepare. */
export function isHeldWithoutTasks(spec: ServiceSpec): boolean {
  const hold = LABELS.hold.of(spec.labels);
  return hold === "true" || (hold === "prepared" && isJob(spec));
}

/** For the update that begins such a hold. */
export function holdWarnings(spec: ServiceSpec, before: ServiceSpec): readonly string[] {
  if (!isHeldWithoutTasks(spec) || isHeldWithoutTasks(before)) return [];
  return [`${LABELS.hold.name} removes the tasks of ${spec.name}, and deletes their logs`];
}
