/** Does for a container's mounts what Compose would do, and the Engine does not. */
import { mkdir, opendir, rename, stat } from "node:fs/promises";
import { posix } from "node:path";
import { TASK_NAME_LABEL } from "../../../shared/cluster/engine-labels.ts";
import { replacesUnnamed } from "../../../shared/cluster/volumes/project-mounts.ts";
import {
  decoder,
  labels,
  list,
  object,
  optionalNumber,
  text,
} from "../../../shared/docker/fields.ts";
import type { ContainerConfig, ContainerMount } from "../engine.ts";
import type { EngineClient } from "./engine-client.ts";
import { isAnonymous } from "./engine-volumes.ts";

const SERVICE_LABEL = "com.docker.swarm.service.id";

const decodeRows = decoder(
  list(
    object({
      Created: optionalNumber,
      Labels: labels,
      Mounts: list(object({ Name: text, Driver: text, Source: text, Destination: text })),
    }),
  ),
);

export class ProjectMounts {
  readonly #client: EngineClient;

  constructor(client: EngineClient) {
    this.#client = client;
  }

  async beforeCreation(config: ContainerConfig): Promise<void> {
    for (const mount of config.mounts) {
      if (replacesUnnamed(mount)) await this.#takeEarlierFiles(config, mount);
      if (mount.bindOptions?.createMountpoint === true) await createSource(mount);
    }
  }

  /** Moves the files of the replica's last anonymous volume into the named one, while that is empty. */
  async #takeEarlierFiles(config: ContainerConfig, mount: ContainerMount): Promise<void> {
    const replicaOf = (task = "") => task.slice(0, task.lastIndexOf("."));
    const rows = await this.#rows({
      label: [`${SERVICE_LABEL}=${config.labels[SERVICE_LABEL]}`],
      status: ["running", "paused", "exited"],
    });
    const earlier = rows
      .filter(({ Labels }) => replicaOf(Labels[TASK_NAME_LABEL]) === replicaOf(config.name))
      .toSorted((a, b) => (b.Created ?? 0) - (a.Created ?? 0))
      .flatMap(({ Mounts }) => Mounts)
      .find(
        ({ Name, Destination }) =>
          isAnonymous(Name) && posix.resolve("/", Destination) === posix.resolve("/", mount.target),
      );
    if (earlier?.Driver !== "local") return;
    const { source: Name = "", volumeOptions } = mount;
    const pathOf = async (name: string) =>
      decodePath(await this.#client.call("GET", `/volumes/${name}`)).Mountpoint;
    const from = await pathOf(earlier.Name);
    // The Engine accepts a volume that exists.
    await this.#client.call("POST", "/volumes/create", {
      body: { Name, Labels: volumeOptions?.labels },
    });
    const to = await pathOf(Name);
    if (!(await isEmpty(to))) return;
    // An interrupted attempt may have left no directory.
    await mkdir(from, { recursive: true });
    if (await isEmpty(from)) return;
    await rename(from, to);
    await mkdir(from);
  }

  async #rows(filters: Readonly<Record<string, readonly string[]>>) {
    const query = { all: true, filters: JSON.stringify(filters) };
    return decodeRows(await this.#client.call("GET", "/containers/json", { query }));
  }
}

const decodePath = decoder(object({ Mountpoint: text }));

async function isEmpty(path: string): Promise<boolean> {
  await using directory = await opendir(path);
  return (await directory.read()) === null;
}

/**
 * Creates the source of a bind mount. Engines before 23 ignore `CreateMountpoint`. The Engine reports a path that cannot
 * be made.
 */
async function createSource({ source = "" }: ContainerMount): Promise<void> {
  await stat(source)
    .catch(() => mkdir(source, { recursive: true, mode: 0o755 }))
    .catch(() => undefined);
}
