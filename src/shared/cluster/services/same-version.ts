/** Compares two versions of a service. Pure. */
import { type ServiceSpec } from "../objects.ts";
import { isSameTemplate } from "../tasks/task-dirty.ts";

/** Whether two specs run the same program in the same way. A restart with `--force` or scaling changes no version. */
export function isSameVersion(one: ServiceSpec, other: ServiceSpec): boolean {
  const { forceUpdate } = one.taskTemplate;
  return isSameTemplate(one.taskTemplate, { ...other.taskTemplate, forceUpdate });
}
