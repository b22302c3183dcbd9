/**
 * The devices that services name, and the paths that Compose services seek. Every node is asked which of them it has.
 * So no task fails for the lack of a device, or starts on a new directory while another node has the old one.
 */
import { onceForEach } from "../../../base/data/memo.ts";
import type { Service, TaskSpec } from "../../../shared/cluster/objects.ts";
import { containerOptionsOf } from "../../../shared/cluster/tasks/container-labels.ts";
import { soughtPathsOf } from "../../../shared/cluster/volumes/project-mounts.ts";
import type { Snapshot } from "../store.ts";

/**
 * The number of devices and paths that nodes look for, so that the answers fit into a node's description. A node finds out
 * about further devices when a task starts.
 */
const WANTED_MAX = 128;
/** The length of a path that nodes look for. */
const LENGTH_MAX = 200;
/** The devices that nodes look for. Only /dev is sure to answer at once. Other file systems may hang. */
const IN_DEV = /^\/dev\/[!-~]{1,195}$/;

/** The paths of a task's devices that nodes can look for. */
export function devicePathsOf({ containerSpec }: TaskSpec): readonly string[] {
  return (containerOptionsOf(containerSpec)?.devices ?? [])
    .flatMap((device) => (device.kind === "path" ? device.onHost : []))
    .filter((path) => IN_DEV.test(path) && !path.includes("/../"));
}

/** The paths of a service's devices, and the paths that it seeks. A damaged service may lack its container. */
export function devicePathsOfService({ spec }: Service): readonly string[] {
  const container = spec?.taskTemplate?.containerSpec;
  if (container === undefined) return [];
  const sought = soughtPathsOf(spec.labels ?? {}, container.mounts);
  return [...devicePathsOf(spec.taskTemplate), ...sought.filter((it) => it.length <= LENGTH_MAX)];
}

/** The paths that all nodes look for, sorted, the devices first. */
export function wantedDevices(snapshot: Snapshot): readonly string[] {
  return wantedBy(snapshot.list("service"));
}

const wantedBy = onceForEach((services: readonly Service[]) => {
  const paths = services.flatMap(devicePathsOfService);
  const sorted = paths.toSorted();
  return [...new Set([...sorted.filter((path) => IN_DEV.test(path)), ...sorted])].slice(
    0,
    WANTED_MAX,
  );
});
