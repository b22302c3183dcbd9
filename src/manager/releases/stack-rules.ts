/** The refusals of a deploy that concern its stack as a whole. Pure. */
import { InvalidParameterError } from "../../base/errors.ts";
import { command } from "../../base/text/shell-command.ts";
import { shortList } from "../../base/text/short-list.ts";
import { LABELS } from "../../shared/cluster/labels/label-table.ts";
import { isJob, type Service, type ServiceSpec } from "../../shared/cluster/objects.ts";
import { sameValue } from "../../shared/cluster/same-value.ts";
import { canonicalSource, writtenMountsOf } from "../../shared/cluster/volumes/twin-tasks.ts";
import { type ReleaseOrigin, releasesOf } from "../store/records/releases.ts";
import type { Snapshot } from "../store/store.ts";
import { servicesOfStack } from "./running-release.ts";
import type { DeployRequest } from "./stack-request.ts";

/**
 * Refuses a deploy from other files than the stack's last ones. Two files of one directory get the same stack's name, and
 * one of them must not replace or prune the other.
 */
export function otherFilesRefusals(snapshot: Snapshot, request: DeployRequest): readonly string[] {
  const { stack, origin, specs, prunes, inactive } = request;
  const services = servicesOfStack(snapshot, stack);
  if (request.isNamed || origin.files.length === 0 || services.size === 0) return [];
  const fix = `Confirm it with --stack ${stack}, or name another stack with that option`;
  const releases = releasesOf(snapshot, stack);
  const files = releases.at(-1)?.files ?? [];
  if (files.length > 0) {
    const deploys = releases.filter(({ repeats }) => repeats === undefined);
    const other = sameValue(files.toSorted(), origin.files.toSorted())
      ? otherSourceOf(deploys, origin)
      : `from ${files.join(" and ")}`;
    return other === undefined ? [] : [`stack ${stack}: it was last deployed ${other}. ${fix}`];
  }
  // Docker's commands record no files.
  const names = [...specs.map(({ name }) => name), ...inactive];
  if (!prunes || names.some((name) => services.has(name))) return [];
  const all = shortList([...services.keys()].toSorted());
  return [`stack ${stack}: --prune would remove all its services, ${all}. ${fix}`];
}

/**
 * Says how the deploy's source differs from that of the last one. Files of the same names may belong to another
 * repository, or lack their variables. A further `.env` empties nothing.
 */
function otherSourceOf(
  deploys: readonly ReleaseOrigin[],
  origin: ReleaseOrigin,
): string | undefined {
  const { remotes = [] } = deploys.findLast((each) => each.remotes !== undefined) ?? {};
  if (remotes.length > 0 && origin.remotes?.every((remote) => !remotes.includes(remote)))
    return `from the repository ${remotes.join(" or ")}`;
  const missing = deploys.at(-1)?.envFiles?.filter((file) => !origin.envFiles?.includes(file));
  return missing?.length ? `with ${missing.join(" and ")}, which this deploy lacks` : undefined;
}

/** Whether a deploy without changes needs no record of its own. A rollback counts only by the names of the files. */
export function hasSameFiles(last: ReleaseOrigin, origin: ReleaseOrigin): boolean {
  const sourceOf = ({ envFiles = [], remotes = [] }: ReleaseOrigin) => [envFiles, remotes];
  const isRollback = (last.repeats ?? origin.repeats) !== undefined;
  return (
    sameValue(last.files, origin.files) &&
    (isRollback || sameValue(sourceOf(last), sourceOf(origin)))
  );
}

/**
 * Refuses a deploy that leaves a service behind which writes a mount of the file. A renamed service would write the same
 * files as its earlier self, or wait for it. A held one runs no task.
 */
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

/**
 * Refuses a change between a service and a job. A service becomes a job when another one waits for its end. Docker's own
 * text names no way out.
 */
export function refuseOtherMode(stored: ServiceSpec, spec: ServiceSpec): void {
  if (isJob(stored) === isJob(spec)) return;
  const [has, gets] = isJob(stored) ? ["a job", "a service"] : ["a service", "a job"];
  throw new InvalidParameterError(
    `it is ${has}, and cannot become ${gets}. To change the mode, first run ${command("docker", "service", "rm", spec.name)}`,
  );
}

/** Refuses a mount for which every Engine would reject the task. Compose reads `v:/data` as a path on a drive of Windows. */
export function refuseInvalidMounts({ taskTemplate }: ServiceSpec): void {
  for (const { type, source = "", target, volumeOptions } of taskTemplate.containerSpec.mounts ??
    []) {
    const isLocal = type === "volume" && (volumeOptions?.driverConfig?.name ?? "local") === "local";
    const letter = /^([a-z]):/i.exec(target)?.[1] ?? (isLocal && source.length === 1 && source);
    if (letter)
      throw new InvalidParameterError(
        `the volume ${letter} needs a name of at least two characters`,
      );
    if (!/^(?:\/|\{\{)/.test(target))
      throw new InvalidParameterError(`the mount's target ${target} is no absolute path`);
  }
}
