/** Finds the release that a stack's services have. Pure. */
import { isJob, type Service, type ServiceSpec } from "../../shared/cluster/objects.ts";
import { stackOf } from "../../shared/cluster/services/start-order.ts";
import { isSameTemplate } from "../../shared/cluster/tasks/task-dirty.ts";
import { isProjectPart, type Release, releasesOf } from "../store/records/releases.ts";
import type { Snapshot } from "../store/store.ts";

/** The services of a stack, by their names. */
export function servicesOfStack(snapshot: Snapshot, stack: string): ReadonlyMap<string, Service> {
  // A damaged service has no spec.
  const services = snapshot
    .list("service")
    .filter(({ spec }) => spec?.labels && stackOf(spec) === stack);
  return new Map(services.map((service) => [service.spec.name, service]));
}

/** Whether two specs run the same program in the same way. A restart with `--force` or scaling changes no version. */
export function isSameVersion(one: ServiceSpec, other: ServiceSpec): boolean {
  const { forceUpdate } = one.taskTemplate;
  return isSameTemplate(one.taskTemplate, { ...other.taskTemplate, forceUpdate });
}

/** A secret's value belongs to no release. */
function withoutSecrets({ taskTemplate, ...spec }: ServiceSpec): ServiceSpec {
  const { secrets = [], ...container } = taskTemplate.containerSpec;
  const containerSpec = { ...container, secrets: secrets.filter(isProjectPart) };
  return { ...spec, taskTemplate: { ...taskTemplate, containerSpec } };
}

/** Undefined if other commands have given the services other versions. */
export function runningRelease(snapshot: Snapshot, stack: string): Release | undefined {
  const services = servicesOfStack(snapshot, stack);
  const stayed = new Set<string>();
  const runs = (spec: ServiceSpec) => {
    const service = services.get(spec.name);
    if (isJob(spec) || stayed.has(spec.name)) return true;
    return (
      service !== undefined && isSameVersion(withoutSecrets(service.spec), withoutSecrets(spec))
    );
  };
  for (const release of releasesOf(snapshot, stack).toReversed()) {
    const { state, specs } = release;
    if (state.kind === "failed" && state.isUndone)
      for (const { service } of state.stayed) stayed.add(service);
    else if (specs.every(runs)) return release;
  }
  return undefined;
}
