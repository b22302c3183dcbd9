/** The refusals of a deploy that concern its stack as a whole. Pure. */
import { InvalidParameterError } from "../../base/errors.ts";
import { command } from "../../base/text/shell-command.ts";
import { shortList } from "../../base/text/short-list.ts";
import { LABELS } from "../../shared/cluster/labels/label-table.ts";
import { isJob, type Service, type ServiceSpec } from "../../shared/cluster/objects.ts";
import { sameValue } from "../../shared/cluster/same-value.ts";
import { canonicalSource, writtenMountsOf } from "../../shared/cluster/volumes/twin-tasks.ts";
import { releasesOf } from "../store/records/releases.ts";
import type { Snapshot } from "../store/store.ts";
import { servicesOfStack } from "./running-release.ts";
import type { DeployRequest } from "./stack-request.ts";

/** Two files of one directory get the same stack's name, and one of them must not replace or prune the other. */
export function otherFilesRefusals(snapshot: Snapshot, request: DeployRequest): readonly string[] {
  const { stack, origin, specs, prunes, inactive } = request;
  const services = servicesOfStack(snapshot, stack);
  if (request.isNamed || origin.files.length === 0 || services.size === 0) return [];
  const fix = `Confirm it with --stack ${stack}, or name another stack with that option`;
  const files = releasesOf(snapshot, stack).at(-1)?.files ?? [];
  if (files.length > 0) {
    if (sameValue(files.toSorted(), origin.files.toSorted())) return [];
    return [`stack ${stack}: it was last deployed from ${files.join(" and ")}. ${fix}`];
  }
  // Docker's commands record no files.
  const names = [...specs.map(({ name }) => name), ...inactive];
  if (!prunes || names.some((name) => services.has(name))) return [];
  const all = shortList([...services.keys()].toSorted());
  return [`stack ${stack}: --prune would remove all its services, ${all}. ${fix}`];
}

/** A renamed service would write the same files as its earlier self, or wait for it. A held one runs no task. */
export function sharedMountRefusals(
  specs: readonly ServiceSpec[],
  left: readonly Service[],
): readonly string[] {
  const mounts = ({ taskTemplate }: ServiceSpec, source: string) =>
    taskTemplate.containerSpec.mounts?.some((mount) => canonicalSource(mount) === source);
  return left
    .filter(({ spec }) => LABELS.hold.of(spec.labels) === "false")
    .flatMap(({ spec: { name, taskTemplate } }) =>
      writtenMountsOf(taskTemplate)
        .map(canonicalSource)
        .flatMap((source) => {
          const user = specs.find((spec) => mounts(spec, source));
          return user
            ? `service ${name}: it has left the file, and writes ${source}, which ${user.name} mounts. Remove it with --prune, or put it back into the file`
            : [];
        })
        .slice(0, 1),
    );
}

/** Colleagues with different CLIs convert one migration to a job and to a service. Docker's own text does not name that cause. */
export function refuseOtherMode(stored: ServiceSpec, spec: ServiceSpec): void {
  if (isJob(stored) === isJob(spec)) return;
  const [has, gets] = isJob(stored) ? ["a job", "a service"] : ["a service", "a job"];
  throw new InvalidParameterError(
    `it is ${has}, and cannot become ${gets}. A Compose project has jobs only with Docker's CLI 23 or later, so deploy with such a CLI everywhere. To change the mode, first run ${command("docker", "service", "rm", spec.name)}`,
  );
}
