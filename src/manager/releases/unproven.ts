/** Finds the last version of a service that has worked. Pure. */

import type { Service } from "../../shared/cluster/objects.ts";
import { isBeingUpdated } from "../control/services/unfinished-updates.ts";
import { type Release, type ServiceChange, wayBackOf } from "../store/records/releases.ts";
import type { Snapshot } from "../store/store.ts";
import { changedSettings } from "./changed-settings.ts";
import { servicesOfStack } from "./running-release.ts";
import { works } from "./service-failure.ts";

/** The services that this release or an earlier one has written, and whose versions have not worked yet. */
export function unprovenAfter(
  snapshot: Snapshot,
  release: Release,
  nowMs: number,
): readonly ServiceChange[] {
  const services = servicesOfStack(snapshot, release.stack);
  const written = wayBackOf(release)?.services.filter(({ hasPassed }) => !hasPassed) ?? [];
  return [...written, ...(release.unproven ?? [])].flatMap(({ name, before }) => {
    const service = services.get(name);
    if (service === undefined || works(snapshot, service, nowMs)) return [];
    if (typeof before === "string") return { name, before: "nothing" };
    return changedSettings(before, service.spec).length === 0 ? [] : { name, before };
  });
}

/** The service's last version that has worked. A version that has worked counts also while an outage makes it fail. */
export function lastWorkedOf(
  snapshot: Snapshot,
  service: Service,
  unproven: readonly ServiceChange[],
  nowMs: number,
): ServiceChange["before"] {
  const { spec, previousSpec = spec, updateStatus } = service;
  const known = unproven.find(({ name }) => name === spec.name);
  if (known !== undefined) return known.before;
  // Docker's commands have begun this update. Their writes keep a version that has never run from becoming the previous one.
  const isUnfinished = updateStatus?.state === "paused" || isBeingUpdated(snapshot, service);
  return isUnfinished && !works(snapshot, service, nowMs) ? previousSpec : spec;
}
