/** The named volumes that exist separately on each node, and the tasks that follow them (docs/guides/volumes.md). */

import { onceForEach } from "../../../base/data/memo.ts";
import { canonicalHostPath } from "../../../base/disk/host-path.ts";
import { commandLine } from "../../../base/text/shell-command.ts";
import { LABELS } from "../labels/label-table.ts";
import { FILE_CHECKS } from "../nodes/node-features.ts";
import type { Labels, Mount, Node, Task } from "../objects.ts";
import { hasAddress, isShared, isWritable } from "../tasks/failover.ts";
import { expandText, type TemplateNode } from "../tasks/template.ts";
import { isBoundPath, isMissing } from "./copy-records.ts";
import { decodeRecords } from "./record-format.ts";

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
export function mountedVolumesOn(node: Node, task: Task): readonly string[] {
  return directoriesOn(node, task).filter((name) => !isBoundPath(name));
}

/** The names of its local volumes and of the paths that it may write, with the node's values in templates. */
export function directoriesOn(node: Node, task: Task): readonly string[] {
  return (task.spec?.containerSpec?.mounts ?? [])
    .filter(isDirectory)
    .flatMap((mount) => directoryNameOf(task, templateNodeOf(node), mount) ?? []);
}

/** Whether it has a local volume, or may write a path of its host. */
export function hasDirectories(task: Task): boolean {
  return task.spec?.containerSpec?.mounts?.some(isDirectory) === true;
}

function isDirectory(mount: Mount): boolean {
  return isLocalVolume(mount) || (mount.type === "bind" && isWritable(mount));
}

const templateNodeOf = onceForEach(
  ({ id, description }: Node): TemplateNode => ({ ...ANY_NODE, ...description, nodeID: id }),
);

/** The names of the local volumes that it may write, whether the task follows them or not. */
export function writtenVolumesOf(task: Task): readonly string[] {
  return (task.spec?.containerSpec?.mounts ?? [])
    .filter((mount) => isLocalVolume(mount) && mount.readOnly !== true)
    .map((mount) => sourceOf(task, mount));
}

/** The written volumes and bound paths that outlive the task and are no cache, by their names on this node. */
export function recordedVolumesOf(task: Task, node: TemplateNode): readonly string[] {
  if (task.oneOff !== undefined || !followsVolumes(task.serviceAnnotations.labels)) return [];
  const names = (task.spec?.containerSpec?.mounts ?? [])
    .filter((mount) => isWritable(mount) && isDirectory(mount))
    .flatMap((mount) => directoryNameOf(task, node, mount) ?? []);
  return [...new Set(names)].filter((name) => !name.includes(task.id));
}

/** The name under which the node records the mount's source. */
export function directoryNameOf(
  task: Task,
  node: TemplateNode,
  { type, source = "" }: Mount,
): string | undefined {
  const name = source.includes("{{") ? expandText(task, node, source) : source;
  return type === "bind" && name !== undefined ? canonicalHostPath(name) : name;
}

/** The directory that a volume with these driver options binds. */
export function boundDeviceOf({
  o = "",
  device = "",
}: Readonly<Record<string, string | undefined>> = {}): string | undefined {
  return /(^|,)r?bind(,|$)/.test(o) && device.startsWith("/") ? device : undefined;
}

/** Whether the node lacks the volume, and would create it for the task on a bound device. It looks into that device first. */
export function bindsAgainOn(node: Node, task: Task, name: string): boolean {
  if (!node.description?.features?.includes(FILE_CHECKS) || hasVolume(node, name) !== false)
    return false;
  const mount = task.spec.containerSpec.mounts?.find(
    (each) => directoryNameOf(task, templateNodeOf(node), each) === name,
  );
  return boundDeviceOf(mount?.volumeOptions?.driverConfig?.options) !== undefined;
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

/**
 * Whether the node has a copy that counts. An empty directory is none, unless a writer uses it or has left it so.
 * Undefined if the node does not tell, as for a bound path that is not empty.
 */
export function hasCopy(node: Node, name: string): boolean | undefined {
  if (hasFiles(node, name) !== false) return isBoundPath(name) ? undefined : hasVolume(node, name);
  return hasRecord(node, name);
}

function hasRecord({ copyRecords }: Node, name: string): boolean {
  const records = copyRecords === undefined ? [] : decodeRecords(copyRecords);
  return records.some((record) => record.volume === name && !isMissing(record));
}

/** The node's last look into a volume or a bound path. Undefined if it cannot look, as with 0.7.0. */
export function hasFiles({ description }: Node, name: string): boolean | undefined {
  if (isAmong(description?.emptyVolumes, name)) return false;
  return isAmong(description?.filledVolumes, name) ? true : undefined;
}

/** The word for a copy that the node lacks. */
export function lackOn(node: Node | undefined, name: string): "empty" | "missing" {
  return node !== undefined && hasFiles(node, name) === false ? "empty" : "missing";
}

export function isSharedOn(node: Node | undefined, name: string): boolean {
  return isAmong(node?.description?.sharedVolumes, name);
}

/** Whether the task may write, and the node has found each of its writable mounts on a shared file system. */
export function writesOnlySharesOn(node: Node, task: Task): boolean {
  if (node.description?.sharedVolumes === undefined) return false;
  const isOnShare = (mount: Mount) =>
    hasAddress(mount) || isSharedOn(node, directoryNameOf(task, templateNodeOf(node), mount) ?? "");
  const writable = (task.spec.containerSpec.mounts ?? []).filter(isWritable);
  return writable.length > 0 && writable.every(isOnShare);
}

function isAmong(names: readonly string[] | undefined, name: string): boolean {
  return names !== undefined && setOf(names).has(name);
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
