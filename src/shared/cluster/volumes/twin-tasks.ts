/**
 * Recognizes one program under two names, as after a service is renamed in its stack file. _Twins_ have the same image
 * repository, command and writable mount. Either their image declares that path as its `VOLUME`, or their other settings
 * are the same too.
 */

import { posix } from "node:path";
import { onceForEach } from "../../../base/data/memo.ts";
import { canonicalHostPath } from "../../../base/disk/host-path.ts";
import { repositoryOf } from "../image-names.ts";
import type { Labels, Mount, Task, TaskSpec } from "../objects.ts";
import { sameValue } from "../same-value.ts";
import { isWritable } from "../tasks/failover.ts";
import { sourceOf } from "./local-volumes.ts";

/** A writable mount of a named volume or a host's directory. Twins have the same key. */
export interface Use {
  readonly key: string;
  readonly mount: Mount;
}

/** Whether the tasks belong to services of one name, or are twins. Other programs that share files do so by design. */
export function isSameProgram(task: Task, other: Task): boolean {
  const hasSameName = task.serviceAnnotations.name === other.serviceAnnotations.name;
  return hasSameName || twinMountOf(task, other) !== undefined;
}

/** The mount that makes the tasks twins. It does not compare their nodes. */
export function twinMountOf(task: Task, other: Task): Mount | undefined {
  const common = commonMountsOf(task, other);
  if (common.length === 0) return undefined;
  const declared = common.find((mount) => isDeclared(task, mount) || isDeclared(other, mount));
  if (declared !== undefined) return declared;
  // A node of 0.7.0 does not report its images' volumes. Any image may be a database's there, so fewer differences count.
  const isReported = [task, other].some(({ status }) => status.findings?.declaredMounts);
  const compared = isReported ? settingsOf : variablesOf;
  return sameValue(compared(task), compared(other)) ? common[0] : undefined;
}

/** Whether a task's change may give it other twins. Its spec never changes. */
export function mayChangeTwins(task: Task, old: Task): boolean {
  const partsOf = ({ status, endpoint }: Task) => [status.findings?.declaredMounts, endpoint?.spec];
  return usesOf(task.spec).length > 0 && !sameValue(partsOf(task), partsOf(old));
}

/** The mounts that both tasks write with the same image repository and command. */
export function commonMountsOf(task: Task, other: Task): readonly Mount[] {
  const isCommon = ({ key, mount }: Use) =>
    usesOf(other.spec).some((use) => use.key === key) &&
    sourceOf(task, mount) === sourceOf(other, mount);
  return usesOf(task.spec)
    .filter(isCommon)
    .map(({ mount }) => mount);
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

/** A damaged object may lack its spec or its container. */
export function usesOf(spec: TaskSpec | undefined): readonly Use[] {
  return spec?.containerSpec?.mounts === undefined ? [] : usesIn(spec);
}

const usesIn = onceForEach(({ containerSpec }: TaskSpec): readonly Use[] => {
  const { image, command = [], args = [], mounts = [] } = containerSpec;
  const program = [repositoryOf(image), [...command, ...args]];
  return mounts
    .filter((mount) => mount.type !== "cluster" && mount.source && isWritable(mount))
    .map((mount) => ({ key: JSON.stringify([program, placeOf(mount)]), mount }));
});

function placeOf(mount: Mount): string {
  const { volumeOptions, readOnly = false } = mount;
  return JSON.stringify([
    canonicalSource(mount),
    volumeOptions?.subpath,
    targetOf(mount),
    readOnly,
  ]);
}

function variablesOf({ spec }: Task): readonly string[] {
  return spec.containerSpec.env?.toSorted() ?? [];
}

/**
 * The container's settings and the published ports. Leaves out what another deploy of the same file may change: the image's
 * digest, IDs, the order in lists, and the stack's labels.
 */
const settingsOf = onceForEach((task: Task): object => {
  const { containerSpec } = task.spec;
  const { image, labels = {}, mounts = [], secrets = [], configs = [] } = containerSpec;
  const sorted = (list: readonly unknown[]) => list.map((each) => JSON.stringify(each)).sort();
  return {
    ...containerSpec,
    image: image.replace(/@.*/, "").replace(/:latest$/, ""),
    env: variablesOf(task),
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
