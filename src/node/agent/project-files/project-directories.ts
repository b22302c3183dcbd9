/** Brings the writable directories of a Compose project to the release of a task. */
import { posix } from "node:path";
import { defined } from "../../../base/data/defined.ts";
import { writeFailure } from "../../../base/disk/files.ts";
import { ConflictError } from "../../../base/errors.ts";
import { Serial } from "../../../base/serial.ts";
import { commandLine } from "../../../base/text/shell-command.ts";
import { shortList } from "../../../base/text/short-list.ts";
import type { Mount, Task } from "../../../shared/cluster/objects.ts";
import { asReplica } from "../../../shared/cluster/tasks/one-off.ts";
import { isCopied, packKeyOf } from "../../../shared/cluster/tasks/packs.ts";
import {
  isComposeService,
  layoutOf,
  replacesDirectory,
  UNTRACKED_LABEL,
} from "../../../shared/cluster/volumes/project-mounts.ts";
import type { Engine, FileOwner } from "../../engine/engine.ts";
import type { FactReader } from "../facts.ts";
import type { TaskFiles } from "../tasks/task-files.ts";
import { type Delivery, DirectoryVolume, type Pack } from "./directory-volume.ts";
import { makeMountPoints } from "./mount-points.ts";

/** The mode of a directory that the project lacks. Any user of the container may write there. */
const OPEN_MODE = 0o777;

/** The number of conflicts that an error names and moves. The next attempt names the further ones. */
const CONFLICTS_NAMED_MAX = 10;

export interface ProjectDirectoriesComponents {
  readonly facts: FactReader;
  readonly engine: Pick<Engine, "inspectVolume" | "containerRoot">;
  readonly files: Pick<TaskFiles, "packOf">;
}

/** Lets one task copy at a time, because the tasks of a node share volumes. */
const turns = new Serial();

export class ProjectDirectories {
  readonly #components: ProjectDirectoriesComponents;

  constructor(components: ProjectDirectoriesComponents) {
    this.#components = components;
  }

  /** Throws if the release would lose a file of the program. The task that serves has not stopped yet. */
  async prepare(task: Task): Promise<void> {
    const conflicts: string[] = [];
    await this.#each(task, async (mount, path) => {
      const volume = new DirectoryVolume(path);
      if (!volume.hasRecord) await this.#migrate(volume, mount);
      conflicts.push(...below(mount, await volume.prepare(await this.#deliveryOf(task, mount))));
    });
    refuse(task, conflicts);
  }

  /**
   * Copies the release's files into the task's volumes. Call it just before the container starts. `mountsOf` resolves with
   * the container's mounts.
   */
  async copy(task: Task, mountsOf: () => Promise<readonly Mount[]>): Promise<void> {
    await this.#each(task, async (mount, path) => {
      const conflicts = await new DirectoryVolume(path).copy(await this.#deliveryOf(task, mount));
      refuse(task, below(mount, conflicts));
      if (!mount.readOnly) return;
      const others = (await mountsOf()).filter(({ target }) => target !== mount.target);
      await makeMountPoints(path, mount, [mount, ...others]);
    });
  }

  async #each(task: Task, use: (mount: Mount, path: string) => Promise<void>): Promise<void> {
    // The project's files would count as the lost ones, for which the service waits.
    if (task.oneOff?.restores?.length) return;
    for (const mount of directoriesOf(task)) {
      const { files } = (await this.#components.engine.inspectVolume(mount.source ?? "")) ?? {};
      if (files === undefined) continue;
      await turns
        .run(() => use(mount, files.path))
        .catch((error: unknown) => {
          throw writeFailure(files.path, error);
        });
    }
  }

  /** Makes the record of a volume in use that has none. A task that runs on a volume without a record was started by 0.9.0. */
  async #migrate(volume: DirectoryVolume, { source }: Mount): Promise<void> {
    for (const { task, status } of this.#components.facts.now.tasks.values()) {
      const mount = directoriesOf(task).find((each) => each.source === source);
      if (mount === undefined || status.state !== "running" || task.oneOff !== undefined) continue;
      return await volume.migrate((await this.#packOf(task, trackedKeyOf(task, mount))).entries);
    }
  }

  async #deliveryOf(task: Task, mount: Mount): Promise<Delivery> {
    const root = await this.#components.engine.containerRoot();
    const layout = layoutOf(mount) ?? [{ path: ".", mode: OPEN_MODE, ...numericUserOf(task) }];
    return {
      service: task.serviceAnnotations.name,
      tracked: await this.#packOf(task, trackedKeyOf(task, mount)),
      untracked: await this.#packOf(task, mount.volumeOptions?.labels?.[UNTRACKED_LABEL]),
      layout: layout.map((it) => ({ ...it, uid: root.uid + it.uid, gid: root.gid + it.gid })),
      root,
      ...defined({ move: moveOf(task, mount), undoID: task.isUndo && task.id }),
    };
  }

  async #packOf(task: Task, key: string | undefined): Promise<Pack> {
    return key === undefined ? { entries: [] } : await this.#components.files.packOf(task, key);
  }
}

/**
 * The task's volumes that replace directories of its project. The tasks of a move mount these volumes too. They have no
 * tracked files, and must not count as a release without any.
 */
function directoriesOf(task: Task): readonly Mount[] {
  if (!isComposeService(asReplica(task).serviceAnnotations.labels)) return [];
  return task.spec.containerSpec.mounts?.filter(replacesDirectory) ?? [];
}

function moveOf({ movedCopies, orchestration }: Task, { source }: Mount): Delivery["move"] {
  const moved = movedCopies?.find(({ volume }) => volume === source);
  return moved && { id: moved.continues.at(-1) ?? "", hasRun: orchestration?.origin === "move" };
}

function trackedKeyOf({ spec }: Task, volume: Mount): string | undefined {
  const pathOf = ({ target }: Mount) => posix.resolve("/", target);
  const pack = spec.containerSpec.mounts?.find(
    (it) => isCopied(it) && pathOf(it) === pathOf(volume),
  );
  return pack && packKeyOf(pack);
}

function numericUserOf({ spec }: Task): FileOwner {
  const [, uid = 0, gid = 0] = /^(\d+)(?::(\d+))?/.exec(spec.containerSpec.user ?? "") ?? [];
  return { uid: Number(uid), gid: Number(gid) };
}

/** The paths as the container has them. */
function below({ target }: Mount, paths: readonly string[]): readonly string[] {
  return paths.map((path) => posix.join(target, path));
}

/**
 * Refuses a start that would lose the program's files. A task of `weft run` is the way out, so it starts with the files as
 * they are.
 */
function refuse(task: Task, paths: readonly string[]): void {
  if (paths.length === 0 || task.oneOff !== undefined) return;
  // Each file has its own command, because the image may have no shell.
  const moves = paths
    .slice(0, CONFLICTS_NAMED_MAX)
    .map((path) =>
      commandLine("weft", "run", task.serviceAnnotations.name, "mv", path, `${path}.old`),
    );
  throw new ConflictError(
    `the release would replace or delete ${shortList(paths, ", ", CONFLICTS_NAMED_MAX)}, which the program has made or changed. To keep the program's version, revert your change of ${paths.length === 1 ? "that" : "each"} file. To get the release's, run '${moves.join("; ")}', and try again`,
  );
}
