/** The checks of a spec that spare stored services, so that these can still be updated. Pure. */
import { InvalidParameterError } from "../../../base/errors.ts";
import { withStoredLabels } from "../../../shared/cluster/labels/label-copies.ts";
import {
  refuseNewProblems,
  serviceLabelProblems,
} from "../../../shared/cluster/labels/label-problems.ts";
import { type ServiceSpec } from "../../../shared/cluster/objects.ts";
import { missingZone } from "../../../shared/cluster/services/schedule.ts";
import { findService } from "../../store/queries/finders.ts";
import type { Snapshot } from "../../store/store.ts";
import { withTaskNetworks } from "./host-network.ts";

export function inStoredForm(spec: ServiceSpec): ServiceSpec {
  return withStoredLabels(withTaskNetworks(spec));
}

/** The checks that only a new service has to pass. */
export function checkNewSpec(spec: ServiceSpec): void {
  refuseNewProblems(labelProblems(spec));
  if (lacksMemoryLimit(spec)) throw new InvalidParameterError(NO_MEMORY_LIMIT);
}

/** Refuses wrong labels that the update adds. A client that rolls back by itself sends the previous spec. */
export function refuseAddedProblems(
  snapshot: Snapshot,
  reference: string,
  spec: ServiceSpec,
): void {
  const problems = labelProblems(spec);
  if (problems.length === 0) return;
  const { spec: stored, previousSpec = stored } = findService(snapshot, reference);
  refuseNewProblems(problems, [stored, previousSpec].flatMap(labelProblems));
}

/** The problems of the spec's labels, also those that depend on this host's files. */
export function labelProblems(spec: ServiceSpec): readonly string[] {
  const zone = missingZone(spec);
  return [...serviceLabelProblems(spec), ...(zone ? [`${zone.problem}. ${zone.fix}`] : [])];
}

/** Docker's text for a swap limit without a memory limit. A stored service with this problem can still be updated. */
export const NO_MEMORY_LIMIT = "memory swap provided, but no memory-limit was set";

/** Whether the spec limits swap and not memory. The Engine limits swap only together with memory. */
export function lacksMemoryLimit({ taskTemplate: { resources } }: ServiceSpec): boolean {
  return (resources?.swapBytes ?? -1) !== -1 && resources?.limits?.memoryBytes === undefined;
}
