/** Compares a task's named volumes with those of the Engine, which creates a missing one and ignores changed options. */

import { ConflictError, UnavailableError } from "../../../base/errors.ts";
import { isTerminal, type Mount, type Task } from "../../../shared/cluster/objects.ts";
import { sameValue } from "../../../shared/cluster/same-value.ts";
import { stackOf } from "../../../shared/cluster/services/start-order.ts";
import type { TemplateNode } from "../../../shared/cluster/tasks/template.ts";
import { nounOf } from "../../../shared/cluster/volumes/copy-records.ts";
import {
  directoryNameOf,
  writtenVolumesOf,
} from "../../../shared/cluster/volumes/local-volumes.ts";
import { IMAGE_FILES_LABEL } from "../../../shared/cluster/volumes/project-mounts.ts";
import { isSameProgram } from "../../../shared/cluster/volumes/twin-tasks.ts";
import type { Engine } from "../../engine/engine.ts";
import type { LocalTask } from "../facts.ts";

type Volumes = Pick<Engine, "inspectVolume">;

/** Throws if a volume that the task requires is missing. The error is temporary, so the task waits and uses no restart attempt. */
export async function requireVolumes(
  engine: Volumes,
  { requiredVolumes = [] }: Pick<Task, "requiredVolumes">,
): Promise<void> {
  for (const name of requiredVolumes) {
    if ((await engine.inspectVolume(name)) === undefined)
      throw new UnavailableError(`volume ${name} is missing`);
  }
}

/**
 * Throws while another task of this node writes to the task's volumes. After a restore, managers do not know the task that
 * this node is ending. So the node keeps the two writers apart.
 */
export function requireSoleWriter(
  task: Task,
  others: Iterable<Pick<LocalTask, "task" | "status" | "isAssigned">>,
): void {
  const written = writtenVolumesOf(task);
  for (const { task: other, status, isAssigned } of written.length === 0 ? [] : others) {
    if (isAssigned || (status.state !== "starting" && status.state !== "running")) continue;
    const volume = writtenVolumesOf(other).find((name) => written.includes(name));
    if (volume !== undefined && isSameProgram(task, { ...other, status }))
      throw new UnavailableError(
        `a stopping task of ${other.serviceAnnotations.name} still writes to ${nounOf(volume)}`,
      );
  }
}

/**
 * Throws while a task of `weft run` restores the task's files. A task that waits for lost files would otherwise start with
 * the first one that `weft run` restores.
 */
export function requireEndOfRestores(
  task: Task,
  others: Iterable<Pick<LocalTask, "task" | "status">>,
  node: () => TemplateNode,
): void {
  const { mounts } = task.spec.containerSpec;
  if (mounts === undefined || task.oneOff !== undefined) return;
  for (const { task: other, status } of others) {
    const restored = isTerminal(status.state) ? [] : (other.oneOff?.restores ?? []);
    const name = restored.find((each) =>
      mounts.some((mount) => directoryNameOf(task, node(), mount) === each),
    );
    if (name !== undefined) throw new UnavailableError(`'weft run' is restoring ${nounOf(name)}`);
  }
}

/**
 * Throws if a volume has the files of another image. The Engine fills only a new volume from the image. A volume that has
 * outlasted its stack may have another image's files.
 */
export async function requireImagesFiles(engine: Volumes, mounts: readonly Mount[]): Promise<void> {
  for (const { source = "", target, volumeOptions } of mounts) {
    const wanted = volumeOptions?.labels?.[IMAGE_FILES_LABEL];
    if (wanted === undefined) continue;
    const found = (await engine.inspectVolume(source))?.labels[IMAGE_FILES_LABEL] ?? wanted;
    if (found !== wanted)
      throw new ConflictError(
        `the volume ${source} has the files of an earlier image, and would hide this image's at ${target}. Remove that volume, or mount it by its name`,
      );
  }
}

/** The first volume that exists with other driver options than its mount has. */
export async function outdatedVolumeOf(
  engine: Volumes,
  mounts: readonly Mount[],
): Promise<string | undefined> {
  for (const { type, source, volumeOptions } of mounts) {
    if (type !== "volume" || !source || volumeOptions === undefined) continue;
    const { name, options = {} } = volumeOptions.driverConfig ?? {};
    // The Engine does not know the options of a plugin's volume that another node has created.
    if (name && name !== "local") continue;
    // The creation of the container reports an Engine that fails.
    const volume = await engine.inspectVolume(source).catch(() => undefined);
    if (volume?.driver !== "local") continue;
    // A mount without options accepts any volume, unless its own stack has created that with some.
    const stack = stackOf({ labels: volumeOptions.labels ?? {} });
    const isDefined =
      Object.keys(options).length > 0 || (stack !== undefined && stack === stackOf(volume));
    if (isDefined && !sameValue(options, volume.options)) return source;
  }
  return undefined;
}
