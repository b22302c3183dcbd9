/** Reads the settings of a service's present update or rollback. */
import type { ReleaseDefaults, Service, UpdateConfig } from "../objects.ts";

const DEFAULT_CONFIG: UpdateConfig = { parallelism: 1 };

/** Undefined unless a release or its undo has written the service's present version. */
export function releaseDefaultsOf(service: Service): ReleaseDefaults | undefined {
  const { releaseDefaults, specVersion } = service;
  return releaseDefaults?.specVersion.index === specVersion.index ? releaseDefaults : undefined;
}

export function configOf(service: Service): UpdateConfig {
  const { spec, updateStatus } = service;
  const isRollback =
    updateStatus?.state === "rollback_started" || updateStatus?.state === "rollback_paused";
  const config = (isRollback ? spec.rollbackConfig : spec.updateConfig) ?? DEFAULT_CONFIG;
  return releaseDefaultsOf(service)?.startsFirst ? { ...config, order: "start-first" } : config;
}

/** Whether a task starts only after its predecessor has stopped. A database's task always does. */
export function isStopFirst(service: Service): boolean {
  return service.isDatabase === true || configOf(service).order !== "start-first";
}

/** The number of slots that the present update or rollback changes at a time. */
export function parallelismOf(service: Service): number {
  return configOf(service).parallelism || Number.POSITIVE_INFINITY;
}
