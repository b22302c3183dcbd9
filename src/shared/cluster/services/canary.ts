/**
 * With `weft.update.canary`, an update starts one additional task, the canary, and waits for `weft promote`. The other
 * tasks keep the stable version meanwhile. Pure.
 */
import { LABELS } from "../labels/label-table.ts";
import type { Service, ServiceSpec, Task, Version } from "../objects.ts";

/**
 * The share of new connections of a canary that is not promoted. Undefined for other tasks. It is on the task, so a
 * canary keeps its share from a rollback until it stops.
 */
export function canaryPercentOf({ orchestration }: Task): number | undefined {
  return orchestration?.canaryPercent;
}

/** An update that is not promoted yet. */
export interface CanaryWait {
  readonly percent: number;
  readonly stableSpec: ServiceSpec;
  readonly stableVersion: Version;
}

/** Undefined for other services. A `canary` counts only for its own version of the spec. */
export function canaryWaitOf(service: Service): CanaryWait | undefined {
  const { canary, specVersion, previousSpec, updateStatus } = service;
  if (canary === undefined || canary.specVersion.index !== specVersion.index) return undefined;
  const percent = LABELS.canary.of(service.spec.labels);
  const isOver = updateStatus?.state === "completed";
  if (percent === undefined || previousSpec === undefined || isOver) return undefined;
  return { percent, stableSpec: previousSpec, stableVersion: canary.stableVersion };
}
