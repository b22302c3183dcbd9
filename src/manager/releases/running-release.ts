/** Finds the release that a stack's services have. Pure. */

import { type Service, type ServiceSpec } from "../../shared/cluster/objects.ts";
import { isSameVersion } from "../../shared/cluster/services/same-version.ts";
import { stackOf } from "../../shared/cluster/services/start-order.ts";
import {
  isOfSameProject,
  isProjectPart,
  isUndone,
  type Release,
  releasesOf,
} from "../store/records/releases.ts";
import type { Snapshot } from "../store/store.ts";
import { runsOnce } from "./single-runs.ts";

/** The services of a stack, by their names. */
export function servicesOfStack(snapshot: Snapshot, stack: string): ReadonlyMap<string, Service> {
  // A damaged service has no spec.
  const services = snapshot
    .list("service")
    .filter(({ spec }) => spec?.labels && stackOf(spec) === stack);
  return new Map(services.map((service) => [service.spec.name, service]));
}

/** The spec without its secrets, because a secret's value belongs to no release. The parts of a project's directory stay. */
function withoutSecrets({ taskTemplate, ...spec }: ServiceSpec): ServiceSpec {
  const { secrets = [], ...container } = taskTemplate.containerSpec;
  const containerSpec = { ...container, secrets: secrets.filter(isProjectPart) };
  return { ...spec, taskTemplate: { ...taskTemplate, containerSpec } };
}

/**
 * The release whose versions the services have. Undefined if an undo has left a service its version, or if other commands
 * have given the services other versions.
 */
export function runningRelease(snapshot: Snapshot, stack: string): Release | undefined {
  const services = servicesOfStack(snapshot, stack);
  const runs = (spec: ServiceSpec) => {
    const service = services.get(spec.name);
    if (service === undefined) return false;
    return (
      runsOnce(snapshot, service) ||
      isSameVersion(withoutSecrets(service.spec), withoutSecrets(spec))
    );
  };
  const releases = releasesOf(snapshot, stack);
  const last = releases.at(-1) as Release;
  return releases.findLast(
    (release) => !isUndone(release) && isOfSameProject(release, last) && release.specs.every(runs),
  );
}
