/** The deploy's warning about two tasks on one local volume. */
import { shortList } from "../../../base/text/short-list.ts";
import { followsVolumes, isLocalVolume } from "../../../shared/cluster/local-volumes.ts";
import { isJob, type ServiceSpec } from "../../../shared/cluster/objects.ts";

/** Volumes that the warning names. It only counts the others. */
const NAMED_MAX = 3;

export function volumeWarnings(spec: ServiceSpec): readonly string[] {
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
  return [
    `with the ${steps.join(" and ")} order start-first, the old and the new task write to volume ${volumes} at the same time, which damages a database: use stop-first, unless the program allows two writers`,
  ];
}
