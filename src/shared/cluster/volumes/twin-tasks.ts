/**
 * Recognizes one program under two names, as after a service is renamed in its stack file. _Twins_ have the same command
 * and writable mount. Either their images declare that path as a `VOLUME`, or their other settings are the same too.
 */

import { posix } from "node:path";
import { onceForEach } from "../../../base/data/memo.ts";
import { canonicalHostPath } from "../../../base/disk/host-path.ts";
import { repositoryOf } from "../image-names.ts";
import { LABELS } from "../labels/label-table.ts";
import type { Labels, Mount, Task, TaskSpec } from "../objects.ts";
import { sameValue } from "../same-value.ts";
import { isWritable } from "../tasks/failover.ts";
import { sourceOf } from "./local-volumes.ts";

/** Whether the tasks belong to services of one name, or are twins. Other programs that share files do so by design. */
export function isSameProgram(task: Task, other: Task): boolean {
  const hasSameName = task.serviceAnnotations.name === other.serviceAnnotations.name;
  return hasSameName || twinMountOf(task, other) !== undefined;
}

/** Whether the service's labels allow a twin beside it. */
export function allowsTwins({ labels }: { readonly labels: Labels }): boolean {
  return LABELS.sharesVolumes.of(labels) === "true";
}

/** The mount that makes the tasks twins. It does not compare their nodes. */
export function twinMountOf(task: Task, other: Task): Mount | undefined {
  const common = commonMountsOf(task, other);
  if (common.length === 0) return undefined;
  const declared = common.find((mount) => isDeclaredByBoth(task, other, mount));
  return declared ?? (sameValue(settingsOf(task), settingsOf(other)) ? common[0] : undefined);
}

/**
 * Whether both tasks' images declare the mount as a `VOLUME`. One report is enough for one repository. Otherwise the first
 * task waits for a missing report, if that is its own or the other task may start. A web server beside an app declares no
 * `VOLUME` there, and is no twin.
 */
export function isDeclaredByBoth(task: Task, other: Task, mount: Mount): boolean {
  if (!isDeclared(task, mount) && !isDeclared(other, mount)) return false;
  if (isSameRepository(task.spec, other.spec)) return true;
  const { desiredState, nodeID, orchestration } = other;
  const mayStart = desiredState === "running" && nodeID !== undefined;
  if (!isReported(other)) return mayStart || orchestration?.database !== undefined;
  return isDeclared(other, mount) && (!isReported(task) || isDeclared(task, mount));
}

/** Whether a task's change may give it other twins. Its spec never changes. */
export function mayChangeTwins(task: Task, old: Task): boolean {
  const partsOf = ({ status, endpoint }: Task) => [status.findings?.declaredMounts, endpoint?.spec];
  return writtenMountsOf(task.spec).length > 0 && !sameValue(partsOf(task), partsOf(old));
}

/** The mounts that both tasks write with the same command. */
export function commonMountsOf(task: Task, other: Task): readonly Mount[] {
  if (task.oneOff !== undefined || other.oneOff !== undefined) return [];
  return twinMountsOf(task.spec, other.spec).filter(
    (mount) => sourceOf(task, mount) === sourceOf(other, mount),
  );
}

/** The same for two specs, whose templates are not expanded. */
export function twinMountsOf(spec: TaskSpec, other: TaskSpec): readonly Mount[] {
  const places = writtenMountsOf(other).map(placeOf);
  // Cluster volumes have their own access modes.
  const common = writtenMountsOf(spec).filter(
    (mount) => mount.type !== "cluster" && places.includes(placeOf(mount)),
  );
  if (common.length === 0) return common;
  const isSameCommand = sameValue(commandOf(spec), commandOf(other));
  return isSameCommand || [spec, other].every(runsImagesServer) ? common : [];
}

export function isSameRepository(one: TaskSpec, other: TaskSpec): boolean {
  return repositoryOf(one.containerSpec.image) === repositoryOf(other.containerSpec.image);
}

function commandOf({ containerSpec: { command = [], args = [] } }: TaskSpec): readonly string[] {
  return [...command, ...args];
}

/** Whether the command only gives options to the image's own server, as `-c fsync=off` and `redis-server --save 60 1` do. */
function runsImagesServer(spec: TaskSpec): boolean {
  const name = posix.basename(repositoryOf(spec.containerSpec.image));
  const [first = "-", second = "-"] = commandOf(spec);
  const isNamed = [name, `${name}d`, `${name}-server`].includes(first);
  return (isNamed ? second : first).startsWith("-");
}

/** Whether the task's node has compared its mounts with its image. */
export function isReported({ status }: Task): boolean {
  return status.findings?.declaredMounts !== undefined;
}

/** Whether the task's node has found the mount's path among its image's `VOLUME`s. */
export function isDeclared({ status }: Task, mount: Mount): boolean {
  return status.findings?.declaredMounts?.targets.includes(targetOf(mount)) === true;
}

export function targetOf({ target }: Mount): string {
  return posix.resolve("/", target);
}

export function canonicalSource({ type, source = "" }: Mount): string {
  return type === "bind" ? canonicalHostPath(source) : source;
}

/** The writable mounts whose files a successor gets. A damaged object may lack its spec or its container. */
export function writtenMountsOf(spec: TaskSpec | undefined): readonly Mount[] {
  return spec?.containerSpec?.mounts === undefined ? [] : writtenIn(spec);
}

const writtenIn = onceForEach(({ containerSpec: { mounts = [] } }: TaskSpec) =>
  mounts.filter(
    (mount) => mount.source && isWritable(mount) && !/\.Task\.(ID|Name)/.test(mount.source),
  ),
);

function placeOf(mount: Mount): string {
  const { volumeOptions, readOnly = false } = mount;
  return JSON.stringify([
    canonicalSource(mount),
    volumeOptions?.subpath,
    targetOf(mount),
    readOnly,
  ]);
}

/**
 * The container's settings and the published ports. Leaves out what another deploy of the same file may change: the image's
 * digest, IDs, the order in lists, and the stack's labels.
 */
const settingsOf = onceForEach((task: Task): object => {
  const { containerSpec } = task.spec;
  const { image, env = [], labels = {}, mounts = [], secrets = [], configs = [] } = containerSpec;
  const sorted = (list: readonly unknown[]) => list.map((each) => JSON.stringify(each)).sort();
  return {
    ...containerSpec,
    image: image.replace(/@.*/, "").replace(/:latest$/, ""),
    env: env.toSorted(),
    labels: withoutStack(labels),
    mounts: mounts.map(placeOf).sort(),
    secrets: sorted(secrets.map(({ secretName, file }) => [secretName, file?.name])),
    configs: sorted(configs.map(({ configName, file }) => [configName, file?.name])),
    ports: sorted(task.endpoint?.spec?.ports ?? []),
  };
});

function withoutStack(labels: Labels): Labels {
  return Object.fromEntries(
    Object.entries(labels).filter(([key]) => !key.startsWith("com.docker.stack.")),
  );
}
