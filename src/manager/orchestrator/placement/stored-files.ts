/**
 * Finds a service's _stored files_: those in a writable mount at a path that its image declares as `VOLUME`. Other writers
 * do not matter. Temporary paths and a cache (`weft.failover.after=0`) have none. Pure.
 */
import type { Labels, Mount, Service, Task, TaskSpec } from "../../../shared/cluster/objects.ts";
import { followsVolumes } from "../../../shared/cluster/volumes/local-volumes.ts";
import { isTemporaryPath } from "../../../shared/cluster/volumes/temporary-paths.ts";
import { isDeclared, writtenMountsOf } from "../../../shared/cluster/volumes/twin-tasks.ts";
import { declares } from "./databases.ts";

/**
 * The service's mounts with stored files. Nodes report an image's `VOLUME`s, so this is empty until the first task is
 * prepared.
 */
export function storedMountsOf(service: Service): readonly Mount[] {
  const { taskTemplate, labels } = service.spec;
  return lastingMountsOf(taskTemplate, labels).filter((mount) => declares(service, mount));
}

/** The same by the report of this task's node. */
export function storedMountsOfTask(task: Task): readonly Mount[] {
  const { labels } = task.oneOff?.serviceAnnotations ?? task.serviceAnnotations;
  return lastingMountsOf(task.spec, labels).filter((mount) => isDeclared(task, mount));
}

function lastingMountsOf(spec: TaskSpec, labels: Labels): readonly Mount[] {
  const mounts = writtenMountsOf(spec).filter(({ target }) => !isTemporaryPath(target));
  return mounts.length > 0 && followsVolumes(labels) ? mounts : [];
}
