/** The named volumes that exist separately on each node, and the tasks that follow them (docs/guides/volumes.md). */

import { onceForEach } from "../../../base/data/memo.ts";
import { commandLine } from "../../../base/text/shell-command.ts";
import { LABELS } from "../labels/label-table.ts";
import type { Labels, Mount, Node, Task } from "../objects.ts";
import { isShared } from "../tasks/failover.ts";
import { expandText, type TemplateNode } from "../tasks/template.ts";

export interface LocalVolume {
  readonly name: string;
  readonly isWritten: boolean;
}

/** Stands for every value of a node in a template. No volume can have it in its name. */
const OF_NODE = "<node>";
const ANY_NODE = {
  nodeID: OF_NODE,
  hostname: OF_NODE,
  platform: { architecture: OF_NODE, os: OF_NODE },
};

export function isLocalVolume(mount: Mount): boolean {
  return mount.type === "volume" && (mount.source ?? "") !== "" && !isShared(mount);
}

/** The mount's source for this task. On one node, equal results mean equal sources. */
export function sourceOf(task: Task, { source = "" }: Mount): string {
  return source.includes("{{") ? (expandText(task, ANY_NODE, source) ?? OF_NODE) : source;
}

/** A service without a wait for its node declares its volumes as caches. */
export function followsVolumes(labels: Labels): boolean {
  return LABELS.volumes.of(labels) === "stay" || LABELS.failover.of(labels)?.ms !== 0;
}

const NONE: readonly LocalVolume[] = [];

/** The volumes that decide the task's node. Those named after a node or a single task have nothing to return to. */
export function followedVolumesOf(task: Task): readonly LocalVolume[] {
  // A damaged task may lack its container.
  const hasMounts = task.spec?.containerSpec?.mounts !== undefined;
  return hasMounts && task.slot !== undefined ? followedBy(task) : NONE;
}

const followedBy = onceForEach((task: Task): readonly LocalVolume[] => {
  if (!followsVolumes(task.serviceAnnotations.labels)) return NONE;
  const mounts = (task.spec.containerSpec.mounts ?? []).filter(isLocalVolume);
  return [...Map.groupBy(mounts, (mount) => sourceOf(task, mount))]
    .filter(([name]) => !name.includes(OF_NODE) && !name.includes(task.id))
    .map(([name, uses]) => ({ name, isWritten: uses.some(({ readOnly }) => readOnly !== true) }));
});

/** The names of all its local volumes, whether the task follows them or not. */
export function mountedVolumesOf(task: Task): readonly string[] {
  return (task.spec?.containerSpec?.mounts ?? [])
    .filter(isLocalVolume)
    .map((mount) => sourceOf(task, mount));
}

/** The same with the node's values in templates. */
export function mountedVolumesOn({ id, description }: Node, task: Task): readonly string[] {
  const node = { ...ANY_NODE, ...description, nodeID: id };
  return (task.spec?.containerSpec?.mounts ?? [])
    .filter(isLocalVolume)
    .flatMap(({ source = "" }) =>
      source.includes("{{") ? (expandText(task, node, source) ?? []) : source,
    );
}

/** The names of the local volumes that it may write, whether the task follows them or not. */
export function writtenVolumesOf(task: Task): readonly string[] {
  return (task.spec?.containerSpec?.mounts ?? [])
    .filter((mount) => isLocalVolume(mount) && mount.readOnly !== true)
    .map((mount) => sourceOf(task, mount));
}

/** The written volumes that outlive the task and are no cache, by their names on this node. */
export function recordedVolumesOf(task: Task, node: TemplateNode): readonly string[] {
  const names = (task.spec?.containerSpec?.mounts ?? [])
    .filter((mount) => isLocalVolume(mount) && mount.readOnly !== true)
    .flatMap(({ source = "" }) => expandText(task, node, source) ?? []);
  return names.filter(
    (name) => !name.includes(task.id) && followsVolumes(task.serviceAnnotations.labels),
  );
}

/** Containers of ended tasks keep a volume from being removed. The command fails while one runs. */
export function removalCommandOf(volume: string): string {
  return `${commandLine("docker", "ps", "-aqf", `volume=${volume}`)} | xargs -r docker rm && ${commandLine("docker", "volume", "rm", volume)}`;
}

/** Whether the node has the volume. Undefined if it does not report its volumes, as with 0.3.0. */
export function hasVolume({ description }: Node, name: string): boolean | undefined {
  const names = description?.localVolumes;
  return names === undefined ? undefined : setOf(names).has(name);
}

export function isInMemory(node: Node | undefined, volume: string): boolean {
  return node?.description?.memoryVolumes?.includes(volume) === true;
}

const setOf = onceForEach((names: readonly string[]) => new Set(names));

/** The time in which a copy was used, as "since 2026-03-01 08:15:00 UTC". Empty if it is unknown. */
export function useText(firstUse: string | undefined, lastUse: string | undefined): string {
  const at = (time: string) => `${time.slice(0, 19).replace("T", " ")} UTC`;
  if (lastUse === undefined) return firstUse === undefined ? "" : `since ${at(firstUse)}`;
  return firstUse === undefined ? `until ${at(lastUse)}` : `from ${at(firstUse)} to ${at(lastUse)}`;
}

export const STAY_ADVICE = "run 'weft volume policy stay', so that tasks wait for their data";

/** For the services of a cluster that has not chosen its policy. */
export function riskText(services: readonly string[]): string {
  return `a drain or a node's failure can start ${services.join(", ")} on an empty volume`;
}
