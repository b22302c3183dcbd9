/** Compares the paths of an image's `VOLUME` with a task's mounts. Managers may not have the image, so the node does it. */

import { posix } from "node:path";
import { defined } from "../../../../base/data/defined.ts";
import type { TaskFindings, TaskSpec } from "../../../../shared/cluster/objects.ts";
import { keepsData } from "../../../../shared/cluster/tasks/failover.ts";
import { isTemporaryPath } from "../../../../shared/cluster/volumes/temporary-paths.ts";

/** The findings about the image's `VOLUME`s. A mount of a parent directory does not replace the image's volume. */
export function imageVolumeFindings(
  paths: readonly string[],
  spec: TaskSpec,
): Pick<TaskFindings, "imageVolume" | "declaredMounts"> {
  const absolute = (path: string) => posix.resolve("/", path);
  const mounted = (spec.containerSpec.mounts ?? []).map(({ target }) => absolute(target));
  const targets = paths.map(absolute).filter((path) => mounted.includes(path));
  return defined({
    imageVolume: paths.find((path) => !mounted.includes(absolute(path)) && !isTemporaryPath(path)),
    declaredMounts: keepsData(spec) ? { targets } : undefined,
  });
}
