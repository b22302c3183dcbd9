/**
 * The volumes that exist separately on each node, and the tasks that follow them (docs/guides/volumes.md). The source of a
 * writable bind mount is such a volume, and its path is its name.
 */

import { posix } from "node:path";
import { onceForEach } from "../../../base/data/memo.ts";
import { canonicalHostPath } from "../../../base/disk/host-path.ts";
import { commandLine } from "../../../base/text/shell-command.ts";
import { LABELS } from "../labels/label-table.ts";
import type { Labels, Mount, Node, Task } from "../objects.ts";
import { hasAddress, isShared, isWritable } from "../tasks/failover.ts";
import { expandText, type TemplateNode } from "../tasks/template.ts";
import { isBoundPath, isMissing } from "./copy-records.ts";
import { decodeRecords } from "./record-format.ts";
import { isAmongOtherVolumes } from "./volume-digests.ts";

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
export function sourceOf(task: Task, mount: Mount): string {
  return directoryNameOf(task, ANY_NODE, mount) ?? OF_NODE;
}

/** Whether the service's tasks follow their volumes. A service without a wait for its node declares its volumes as caches. */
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
  const mounts = (task.spec.containerSpec.mounts ?? []).filter(isDirectory);
  return [...Map.groupBy(mounts, (mount) => sourceOf(task, mount))]
    .filter(([name]) => !name.includes(OF_NODE) && !name.includes(task.id))
    .map(([name, uses]) => ({ name, isWritten: uses.some(({ readOnly }) => readOnly !== true) }));
});

/** The names of all its local volumes, whether the task follows them or not. */
export function mountedVolumesOf(task: Task): readonly string[] {
  return (task.spec?.containerSpec?.mounts ?? [])
    .filter(isDirectory)
    .map((mount) => sourceOf(task, mount));
}

/** The same with the node's values in templates. */
export function directoriesOn(node: Node, task: Task): readonly string[] {
  return (task.spec?.containerSpec?.mounts ?? [])
    .filter(isDirectory)
    .flatMap((mount) => directoryNameOf(task, templateNodeOf(node), mount) ?? []);
}

/** Whether it has a local volume, or may write a path of its host. */
export function hasDirectories(task: Task): boolean {
  return task.spec?.containerSpec?.mounts?.some(isDirectory) === true;
}

export function isDirectory(mount: Mount): boolean {
  return isLocalVolume(mount) || (mount.type === "bind" && isWritable(mount));
}

const templateNodeOf = onceForEach(
  ({ id, description }: Node): TemplateNode => ({ ...ANY_NODE, ...description, nodeID: id }),
);

/** The names of the local volumes that it may write, whether the task follows them or not. */
export function writtenVolumesOf(task: Task): readonly string[] {
  return (task.spec?.containerSpec?.mounts ?? [])
    .filter((mount) => isDirectory(mount) && mount.readOnly !== true)
    .map((mount) => sourceOf(task, mount));
}

export interface RecordedMount {
  readonly name: string;
  /** The path in the task. */
  readonly target: string;
}

/** The written volumes that outlive the task and are no cache, by their names on this node. */
export function recordedMountsOf(task: Task, node: TemplateNode): readonly RecordedMount[] {
  if (task.oneOff !== undefined || !followsVolumes(task.serviceAnnotations.labels)) return [];
  const mounts = (task.spec?.containerSpec?.mounts ?? []).filter(isWritable).filter(isDirectory);
  return [...Map.groupBy(mounts, (mount) => directoryNameOf(task, node, mount))].flatMap(
    ([name, [first]]) =>
      name === undefined || name.includes(task.id)
        ? []
        : { name, target: posix.resolve("/", first?.target ?? "") },
  );
}

export function recordedMountsOn(node: Node, task: Task): readonly RecordedMount[] {
  return recordedMountsOf(task, templateNodeOf(node));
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
  if (hasVolume(node, name) !== false) return false;
  const mount = task.spec.containerSpec.mounts?.find(
    (each) => directoryNameOf(task, templateNodeOf(node), each) === name,
  );
  return boundDeviceOf(mount?.volumeOptions?.driverConfig?.options) !== undefined;
}

export function removalCommandOf(volume: string, node: string): string {
  return commandLine("weft", "volume", "rm", volume, node);
}

/**
 * Whether the node has the volume. Undefined if it does not report its volumes. A node reports a path only if a task has
 * written it there, or waits for it.
 */
export function hasVolume(node: Node, name: string): boolean | undefined {
  const { description } = node;
  if (description?.localVolumes === undefined) return undefined;
  if (!isBoundPath(name))
    return isAmong(description.localVolumes, name) || isAmongOtherVolumes(description, name);
  return isAmong(description.boundPaths, name) || hasFiles(node, name) || hasRecord(node, name);
}

/** The volumes and bound paths that the node lists by name. */
export function listedOn({ description }: Node): readonly string[] {
  return [...(description?.localVolumes ?? []), ...(description?.boundPaths ?? [])];
}

/** Whether the node has a copy that counts. An empty directory is none, unless a writer uses it or has left it so. */
export function hasCopy(node: Node, name: string): boolean | undefined {
  return hasFiles(node, name) === false ? hasRecord(node, name) : hasVolume(node, name);
}

function hasRecord({ copyRecords }: Node, name: string): boolean {
  const records = copyRecords === undefined ? [] : decodeRecords(copyRecords);
  return records.some((record) => record.volume === name && !isMissing(record));
}

/** The node's last look into a volume or a bound path. Undefined if it cannot look. */
export function hasFiles({ description }: Node, name: string): boolean | undefined {
  if (isAmong(description?.emptyVolumes, name)) return false;
  return isAmong(description?.filledVolumes, name) ? true : undefined;
}

/** The word for a copy that the node lacks. */
export function lackOn(node: Node | undefined, name: string): "empty" | "missing" {
  return node !== undefined && hasFiles(node, name) === false ? "empty" : "missing";
}

/** Whether the source of a bind mount is a single file, a socket or a device there. */
export function isFileOn({ description }: Node, name: string): boolean {
  return isAmong(description?.filePaths, name);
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
