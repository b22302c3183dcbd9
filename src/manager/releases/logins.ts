/** Finds the registry login for a spec of an earlier release, which stores none. Pure. */
import { parseImageReference, registryOf } from "../../shared/cluster/image-names.ts";
import type { ServiceSpec } from "../../shared/cluster/objects.ts";
import { stackOf } from "../../shared/cluster/services/start-order.ts";
import type { Snapshot } from "../store/store.ts";
import { servicesOfStack } from "./running-release.ts";

/** The service's newest login for that registry. A service that the stack has lost takes another one's. */
export function loginFor(snapshot: Snapshot, spec: ServiceSpec): string | undefined {
  const services = servicesOfStack(snapshot, stackOf(spec) ?? "");
  const own = services.get(spec.name);
  return (own === undefined ? [...services.values()] : [own])
    .flatMap((service) => [
      { of: service.spec, login: service.registryAuth },
      { of: service.previousSpec, login: service.previousRegistryAuth },
    ])
    .find(({ of, login }) => login !== undefined && of && registryIn(of) === registryIn(spec))
    ?.login;
}

function registryIn({ taskTemplate }: ServiceSpec): string {
  return registryOf(parseImageReference(taskTemplate.containerSpec.image));
}
