/**
 * Finds an image's `VOLUME` whose files a mount above or below it has missed. The Engine puts an anonymous volume at that
 * path, which ends with the task. The node reads the directories, because `PGDATA` or the like may name the mount.
 */

import { readdir } from "node:fs/promises";
import { posix } from "node:path";
import { failHard } from "../../../../base/assert.ts";
import { type Clock, delay } from "../../../../base/clock.ts";
import type { Task, TaskStatus } from "../../../../shared/cluster/objects.ts";
import { isTemporaryPath } from "../../../../shared/cluster/volumes/temporary-paths.ts";
import { targetOf, writtenMountsOf } from "../../../../shared/cluster/volumes/twin-tasks.ts";
import type { ContainerState, Engine } from "../../../engine/engine.ts";
import type { FindingsChange } from "../task-status.ts";

/**
 * The pause before the first look, which comes early enough for a deploy's verdict. Each pause is half as long again, up
 * to the limit.
 */
const FIRST_PAUSE_MS = 1_000;
const PAUSE_MS_MAX = 600_000;

export interface StrandedFilesComponents {
  readonly machine: { readonly task: Task; readonly status: TaskStatus };
  readonly engine: Pick<Engine, "lookInto">;
  readonly clock: Clock;
  /** Ends the watch. */
  readonly signal: AbortSignal;
  readonly setFindings: (change: FindingsChange) => void;
}

/** An image's `VOLUME` without a mount of its own, and with a writable one above or below. */
export interface Suspect {
  readonly path: string;
  /** The anonymous volume's directory on the host. */
  readonly source: string;
  /** The names in it that only lead to mounts. */
  readonly mountPoints: readonly string[];
  /** The host's directories of the writable mounts directly below it. */
  readonly below: readonly string[];
}

export class StrandedFiles {
  readonly #components: StrandedFilesComponents;
  #hasBegun = false;

  constructor(components: StrandedFilesComponents) {
    this.#components = components;
  }

  check(container: ContainerState | undefined): void {
    if (this.#hasBegun || container?.phase !== "running" || !container.imageVolumes) return;
    this.#hasBegun = true;
    const suspects = suspectsOf(this.#components.machine.task, container);
    if (suspects.length > 0) void this.#watch(suspects).catch(failHard);
  }

  /** Looks at the suspects again and again. Two looks in a row have to agree, because a program may fill its mount last. */
  async #watch(suspects: readonly Suspect[]): Promise<void> {
    const { machine, engine, clock, signal, setFindings } = this.#components;
    let [pauseMs, before] = [FIRST_PAUSE_MS, undefined as string | undefined];
    for (;;) {
      await delay(clock, "stranded files", pauseMs, signal).catch(() => {});
      const { state } = machine.status;
      if (signal.aborted || (state !== "starting" && state !== "running")) return;
      if (state === "starting") continue;
      const found = await strandedAmong(suspects, engine);
      if (found === before || found === undefined) setFindings({ strandedVolume: found });
      before = found;
      pauseMs =
        found === machine.status.findings?.strandedVolume
          ? Math.min(1.5 * pauseMs, PAUSE_MS_MAX)
          : FIRST_PAUSE_MS;
    }
  }
}

/**
 * The `VOLUME`s that may be stranded. A mount deeper below keeps a part of the files by design, as one for the uploads of
 * WordPress does.
 */
export function suspectsOf(
  { spec }: Task,
  { imageVolumes = [], mountSources = {} }: ContainerState,
): readonly Suspect[] {
  const mounted = (spec.containerSpec.mounts ?? []).map(targetOf);
  const written = writtenMountsOf(spec).map(targetOf);
  return imageVolumes.flatMap((declared) => {
    const path = posix.resolve("/", declared);
    const source = mountSources[path];
    if (source === undefined || mounted.includes(path) || isTemporaryPath(path)) return [];
    const within = (target: string) => target.startsWith(`${path}/`);
    const below = written.filter(within);
    const isMissed =
      below.length > 0
        ? below.every((target) => posix.dirname(target) === path)
        : written.some((target) => path.startsWith(`${target}/`));
    if (!isMissed) return [];
    const mountPoints = Object.keys(mountSources)
      .filter(within)
      .map((target) => posix.relative(path, target).replace(/\/.*/, ""));
    return { path, source, mountPoints, below: below.map((target) => mountSources[target] ?? "") };
  });
}

/** The first path whose anonymous volume has files, while all mounts below it are empty. */
export async function strandedAmong(
  suspects: readonly Suspect[],
  engine: Pick<Engine, "lookInto">,
): Promise<string | undefined> {
  for (const { path, source, mountPoints, below } of suspects) {
    const names = await readdir(source).catch(() => []);
    if (names.every((name) => mountPoints.includes(name))) continue;
    if ((await engine.lookInto(below)).every((found) => found?.hasFiles === false)) return path;
  }
  return undefined;
}
