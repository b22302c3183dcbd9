/** Refuses a file in which two services would run one database on the same files. */

import { declares } from "../../../../manager/orchestrator/placement/databases.ts";
import { servicesOfStack } from "../../../../manager/releases/running-release.ts";
import type { DeployRequest } from "../../../../manager/releases/stack-request.ts";
import { isJob, type Mount, type ServiceSpec } from "../../../../shared/cluster/objects.ts";
import { sameValue } from "../../../../shared/cluster/same-value.ts";
import { followsVolumes } from "../../../../shared/cluster/volumes/local-volumes.ts";
import {
  allowsTwins,
  isSameRepository,
  targetOf,
  twinMountsOf,
  writtenMountsOf,
} from "../../../../shared/cluster/volumes/twin-tasks.ts";
import { decodeImage } from "../../../../shared/docker/engine-objects.ts";
import { jsonOf } from "../../engine/engine-proxy.ts";
import { inspectImage } from "../../engine/inspected-images.ts";
import type { ApiCall } from "../../request/call.ts";
import { requireManager } from "../../request/manager.ts";

/**
 * The refusals of such pairs of services. The manager knows an image's `VOLUME`s from a service that has had a task, or
 * from its own Engine. Otherwise the plan passes, and the orchestrator keeps the second service waiting.
 */
export async function twinRefusals(
  call: ApiCall,
  { stack, specs }: DeployRequest,
): Promise<readonly string[]> {
  const stored = servicesOfStack(requireManager(call.context).store.view(), stack);
  const isDeclared = async (spec: ServiceSpec, mount: Mount) => {
    const service = stored.get(spec.name);
    const isKnown = service && isSameRepository(service.spec.taskTemplate, spec.taskTemplate);
    return (isKnown && declares(service, mount)) || (await imageDeclares(call, spec, mount));
  };
  const hasRunBeside = (one: ServiceSpec, other: ServiceSpec) =>
    stored.get(one.name)?.sharesVolumeWith?.some((id) => id === stored.get(other.name)?.id);
  const refusals: string[] = [];
  for (const { one, other, mount } of pairsOf(specs)) {
    if (hasRunBeside(one, other) || hasRunBeside(other, one)) continue;
    const found = [await isDeclared(one, mount), await isDeclared(other, mount)];
    const needed = isSameRepository(one.taskTemplate, other.taskTemplate) ? 1 : 2;
    if (found.filter(Boolean).length < needed) continue;
    refusals.push(
      `service ${other.name}: it would run the same program as ${one.name} on ${mount.source}, which the image declares as its VOLUME. Give each service a volume of its own. If the program allows two writers, as a web server and its worker, write weft.volumes.shared=true under deploy.labels`,
    );
  }
  return refusals;
}

/** The pairs of services that may write the same files. Other constraints or a template may give two services different files. */
function pairsOf(specs: readonly ServiceSpec[]) {
  const writers = specs
    .filter((spec) => !isJob(spec) && followsVolumes(spec.labels) && !allowsTwins(spec))
    .filter(({ taskTemplate }) => writtenMountsOf(taskTemplate).length > 0)
    .toSorted((a, b) => a.name.localeCompare(b.name));
  const constraintsOf = ({ taskTemplate }: ServiceSpec) => taskTemplate.placement?.constraints;
  return writers.flatMap((one, at) =>
    writers
      .slice(at + 1)
      .filter((other) => sameValue(constraintsOf(one), constraintsOf(other)))
      .flatMap((other) =>
        twinMountsOf(one.taskTemplate, other.taskTemplate)
          .filter(({ source = "" }) => !source.includes("{{"))
          .map((mount) => ({ one, other, mount })),
      ),
  );
}

async function imageDeclares(
  call: ApiCall,
  { taskTemplate }: ServiceSpec,
  mount: Mount,
): Promise<boolean> {
  const [name = ""] = taskTemplate.containerSpec.image.split("@");
  const answer = await inspectImage(call, name);
  if (answer.status !== 200) return false;
  const volumes = decodeImage(jsonOf(answer)).Config.Volumes;
  return Object.keys(volumes).some((target) => targetOf({ ...mount, target }) === targetOf(mount));
}
