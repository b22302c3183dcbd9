/** Reads the settings of a service's present update or rollback. */
import type { Service, UpdateConfig } from "../objects.ts";

const DEFAULT_CONFIG: UpdateConfig = { parallelism: 1 };

export function configOf({ spec, updateStatus }: Service): UpdateConfig {
  const isRollback =
    updateStatus?.state === "rollback_started" || updateStatus?.state === "rollback_paused";
  return (isRollback ? spec.rollbackConfig : spec.updateConfig) ?? DEFAULT_CONFIG;
}

/** Whether a task starts only after its predecessor has stopped. A database's task always does. */
export function isStopFirst(service: Service): boolean {
  return service.isDatabase === true || configOf(service).order !== "start-first";
}

/** The number of slots that the present update or rollback changes at a time. */
export function parallelismOf(service: Service): number {
  return configOf(service).parallelism || Number.POSITIVE_INFINITY;
}
