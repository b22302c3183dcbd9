/** Chooses the credentials for a task's image. */
import type { Service, ServiceSpec, Task } from "../objects.ts";

/** During an update, new tasks may have the previous version. Its image may be in another registry. */
export function registryAuthFor(service: Service | undefined, task: Task): string | undefined {
  if (service?.previousRegistryAuth === undefined) return service?.registryAuth;
  const hasImage = (spec?: ServiceSpec) =>
    spec?.taskTemplate.containerSpec.image === task.spec.containerSpec.image;
  const isPrevious = hasImage(service.previousSpec) && !hasImage(service.spec);
  return isPrevious ? service.previousRegistryAuth : service.registryAuth;
}
