/** Finds the directory of a volume or a bound path, and tells its own files from those of an image. */
import { UnavailableError } from "../../base/errors.ts";
import type { Directory } from "../../shared/cluster/objects.ts";
import { isBoundPath, type Sighting } from "../../shared/cluster/volumes/copy-records.ts";
import type { Engine, VolumePath } from "../engine/engine.ts";

type Volumes = Pick<Engine, "inspectVolume" | "lookInto" | "volumeDisk">;

const NO_DIRECTORY: Directory = { storage: "absent", identity: "", mountPoint: "" };

/** A look that has not finished proves nothing. The error is temporary, so a task waits and uses no restart attempt. */
export class LateLookError extends UnavailableError {}

export class CopySightings {
  /** The volumes that have only the files of an image, each with the state of its directory at that time. */
  readonly fromImages = new Map<string, string>();
  readonly #engine: Volumes;
  /** The empty volumes of each container that the Engine is creating. */
  readonly #filling = new Set<readonly string[]>();

  constructor(engine: Volumes) {
    this.#engine = engine;
  }

  async of(name: string): Promise<Sighting> {
    if (isBoundPath(name)) return { identity: "", disk: "", directory: await this.#look(name) };
    const { identity, files } = (await this.#engine.inspectVolume(name)) ?? {};
    const directory = files && this.judged(name, files, await this.#look(files.path));
    return { identity, disk: await this.#engine.volumeDisk(), directory };
  }

  /** The directory that a container would get. The Engine creates a missing volume, with this device or empty. */
  async forContainer(name: string, device: string | undefined): Promise<Directory | undefined> {
    if (isBoundPath(name) || (await this.#engine.inspectVolume(name)) !== undefined)
      return (await this.of(name)).directory;
    return device === undefined ? NO_DIRECTORY : await this.#look(device);
  }

  /** The facts of a copy, from a look at its path. */
  judged(name: string, { isBound }: VolumePath, found?: Directory): Directory | undefined {
    // A plain volume is local wherever it lies. Its directory is absent only for a daemon that cannot see it.
    if (!isBound && (found?.storage === "shared" || found?.storage === "absent")) return undefined;
    if (found?.hasFiles !== true) return found;
    const isFilling = [...this.#filling].some((names) => names.includes(name));
    const isOfImage = isFilling || this.fromImages.get(name) === stateOf(found);
    return isOfImage ? { ...found, hasFiles: false } : found;
  }

  /** Runs `create`, which may fill these empty volumes from an image. */
  async filling<T>(empty: readonly string[], create: () => Promise<T>): Promise<T> {
    this.#filling.add(empty);
    try {
      return await create();
    } finally {
      await this.#noteFiles(empty).finally(() => this.#filling.delete(empty));
    }
  }

  async #noteFiles(names: readonly string[]): Promise<void> {
    for (const name of names) {
      const { files } = (await this.#engine.inspectVolume(name)) ?? {};
      const found = files && (await this.#engine.lookInto([files.path]))[0];
      if (found?.hasFiles === true) this.fromImages.set(name, stateOf(found));
    }
  }

  async #look(path: string): Promise<Directory | undefined> {
    const [found] = await this.#engine.lookInto([path]);
    if (found?.storage === "late") throw new LateLookError(`the disk with ${path} does not answer`);
    return found?.storage === "file" ? undefined : found;
  }
}

function stateOf({ identity, changedAtMs }: Directory): string {
  return `${identity} ${changedAtMs}`;
}
