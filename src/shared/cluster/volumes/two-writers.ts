/** The warning about an order of updates that runs two tasks on one local volume. A known database needs none. */
import { shortList } from "../../../base/text/short-list.ts";
import { isJob, type ServiceSpec } from "../objects.ts";
import { followsVolumes, isLocalVolume } from "./local-volumes.ts";

/** Volumes that the warning names. It only counts the others. */
const NAMED_MAX = 3;

export function twoWriterWarnings(
  spec: ServiceSpec,
): readonly { readonly problem: string; readonly fix: string }[] {
  const { labels, taskTemplate, updateConfig, rollbackConfig } = spec;
  if (isJob(spec) || !followsVolumes(labels)) return [];
  const shared = (taskTemplate.containerSpec.mounts ?? [])
    .filter((mount) => isLocalVolume(mount) && mount.readOnly !== true)
    .map(({ source = "" }) => source)
    .filter((source) => !/\.Task\.(ID|Name)/.test(source));
  const steps = Object.entries({ update: updateConfig, rollback: rollbackConfig })
    .filter(([, config]) => config?.order === "start-first")
    .map(([step]) => step);
  if (shared.length === 0 || steps.length === 0) return [];
  const volumes = shortList(shared, ", ", NAMED_MAX);
  const problem = `with the ${steps.join(" and ")} order start-first, the old and the new task write to volume ${volumes} at the same time, which damages a database. Only the sole writer of a mount at its image's VOLUME always stops first`;
  return [{ problem, fix: "Use stop-first, unless the program allows two writers." }];
}
