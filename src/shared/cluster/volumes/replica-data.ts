/** The remark for a user who may expect that the replicas of a service share its local volume. */
import { shortList } from "../../../base/text/short-list.ts";
import type { ServiceSpec } from "../objects.ts";
import { followsVolumes, isLocalVolume } from "./local-volumes.ts";
import { isComposeService } from "./project-mounts.ts";

/** Empty if the remark was already true of the spec `before`. */
export function replicaDataRemarks(spec: ServiceSpec, before?: ServiceSpec): readonly string[] {
  const known = before === undefined ? [] : volumesOfReplicas(before);
  const volumes = volumesOfReplicas(spec).filter((name) => !known.includes(name));
  if (volumes.length === 0) return [];
  return [
    `each replica of ${spec.name} has its own data in volume ${shortList(volumes)}, because Weft copies nothing between nodes. Replicas on one node write to the same files, unless the volume's name contains {{.Task.Slot}}`,
  ];
}

/** The user of a cache, or of a name for each task, expects separate data. Those of a Compose service share theirs. */
function volumesOfReplicas({ mode, labels, taskTemplate }: ServiceSpec): readonly string[] {
  if ((mode.replicated?.replicas ?? 1) < 2 || !followsVolumes(labels) || isComposeService(labels))
    return [];
  const names = (taskTemplate.containerSpec.mounts ?? [])
    .filter((mount) => isLocalVolume(mount) && mount.readOnly !== true)
    .map(({ source = "" }) => source)
    .filter((source) => !/\.Task\.(Slot|ID|Name)/.test(source));
  return [...new Set(names)];
}
