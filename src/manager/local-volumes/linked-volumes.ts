/** The volumes that belong on one node, because the services of a Compose project share them in a chain. Pure. */
import { onceForEach } from "../../base/data/memo.ts";
import type { Service, Task } from "../../shared/cluster/objects.ts";
import { stackOf } from "../../shared/cluster/services/start-order.ts";
import { isWritable } from "../../shared/cluster/tasks/failover.ts";
import { followsVolumes, isLocalVolume } from "../../shared/cluster/volumes/local-volumes.ts";
import { isComposeService } from "../../shared/cluster/volumes/project-mounts.ts";
import type { Snapshot } from "../store/store.ts";

/**
 * The volumes that the task's service is linked to, without its own. Tasks are placed one by one. If the writers of two
 * volumes started on two nodes, a service that mounts both could never get them.
 */
export function linkedVolumesOf(snapshot: Snapshot, task: Task): readonly string[] {
  const service = snapshot.get("service", task.serviceID);
  if (service === undefined || !isLinking(service)) return [];
  const ofStack = byStack(snapshot.list("service")).get(stackOf(service.spec)) ?? [];
  const own = sourcesOf(service);
  const linked = new Set(own);
  for (const name of linked) {
    for (const sources of ofStack.map(sourcesOf).filter((each) => each.includes(name)))
      for (const source of sources) linked.add(source);
  }
  return [...linked].filter((name) => !own.includes(name));
}

/** A damaged service may lack its spec. */
function isLinking({ spec }: Service): boolean {
  const labels = spec?.labels ?? {};
  return isComposeService(labels) && followsVolumes(labels) && spec.mode?.global === undefined;
}

const byStack = onceForEach((services: readonly Service[]) =>
  Map.groupBy(services.filter(isLinking), ({ spec }) => stackOf(spec)),
);

/** A template gives each task or node a volume of its own. */
const sourcesOf = onceForEach(({ spec }: Service) =>
  (spec.taskTemplate?.containerSpec?.mounts ?? [])
    .filter((mount) => isLocalVolume(mount) || (mount.type === "bind" && isWritable(mount)))
    .flatMap(({ source = "" }) => (source.includes("{{") ? [] : source)),
);
