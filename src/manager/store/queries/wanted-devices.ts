/** The devices that services name. Every node is asked which of them it has, so that no task fails for the lack of one. */
import { onceForEach } from "../../../base/data/memo.ts";
import type { Service, TaskSpec } from "../../../shared/cluster/objects.ts";
import { containerOptionsOf } from "../../../shared/cluster/tasks/container-labels.ts";
import type { Snapshot } from "../store.ts";

/** The answers must fit into a node's description. A node finds out about further devices when a task starts. */
const WANTED_MAX = 128;
/** Only /dev is sure to answer at once. Other file systems may hang. */
const IN_DEV = /^\/dev\/[!-~]{1,195}$/;

/** The paths of a task's devices that nodes can look for. */
export function devicePathsOf({ containerSpec }: TaskSpec): readonly string[] {
  return (containerOptionsOf(containerSpec)?.devices ?? [])
    .flatMap((device) => (device.kind === "path" ? device.onHost : []))
    .filter((path) => IN_DEV.test(path) && !path.includes("/../"));
}

/** A damaged service may lack its container. */
export function devicePathsOfService({ spec }: Service): readonly string[] {
  return spec?.taskTemplate?.containerSpec === undefined ? [] : devicePathsOf(spec.taskTemplate);
}

/** Sorted. */
export function wantedDevices(snapshot: Snapshot): readonly string[] {
  return wantedBy(snapshot.list("service"));
}

const wantedBy = onceForEach((services: readonly Service[]) => {
  const paths = services.flatMap(devicePathsOfService);
  return [...new Set(paths)].sort().slice(0, WANTED_MAX);
});
