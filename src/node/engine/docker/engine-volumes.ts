/** The Engine's named volumes that only this host has. */

import { stat } from "node:fs/promises";
import { dirname, join } from "node:path";
import { defined, present } from "../../../base/data/defined.ts";
import { NotFoundError } from "../../../base/errors.ts";
import { isShared } from "../../../shared/cluster/tasks/failover.ts";
import { boundDeviceOf } from "../../../shared/cluster/volumes/local-volumes.ts";
import { decoder, labels, list, object, text } from "../../../shared/docker/fields.ts";
import type { EngineVolume, VolumeList, VolumePath } from "../engine.ts";
import { identityOf } from "./directory-looks.ts";
import type { EngineClient } from "./engine-client.ts";

const MEMORY_TYPES: ReadonlySet<string> = new Set(["tmpfs", "ramfs"]);

const decodeVolumes = decoder(
  object({
    Volumes: list(object({ Name: text, Driver: text, Options: labels, Mountpoint: text })),
  }),
);

/** Engines before 23.0 mark an anonymous volume only by its name. */
export function isAnonymous(name: string): boolean {
  return /^[0-9a-f]{64}$/.test(name);
}

/** The sorted names in the answer to `GET /volumes`. */
export function localVolumesOf(answer: unknown): VolumeList {
  const local = decodeVolumes(answer).Volumes.filter(
    ({ Name, Driver: name, Options: options }) =>
      !isAnonymous(Name) && !isShared({ volumeOptions: { driverConfig: { name, options } } }),
  );
  const inMemory = local.filter(({ Options }) => MEMORY_TYPES.has(Options["type"] ?? ""));
  const namesOf = (volumes: typeof local) => volumes.map(({ Name }) => Name).sort();
  const paths = new Map<string, VolumePath>();
  for (const { Name, Options, Mountpoint } of local) {
    const device = boundDeviceOf(Options);
    if (device !== undefined) paths.set(Name, { path: device, isBound: true });
    else if (!Options["device"] && Mountpoint !== "")
      paths.set(Name, { path: Mountpoint, isBound: false });
  }
  return { localVolumes: namesOf(local), ...present({ memoryVolumes: namesOf(inMemory) }), paths };
}

const decodeVolume = decoder(
  object({ Driver: text, Options: labels, Labels: labels, Mountpoint: text }),
);

/** All directories look alike to a daemon that cannot see them. */
async function identityAt(directory: string): Promise<string> {
  const found = await stat(directory, { bigint: true }).catch(() => undefined);
  return found === undefined ? "" : identityOf(found);
}

export function volumeDiskOf(dataRoot: string): Promise<string> {
  return identityAt(join(dataRoot, "volumes"));
}

export async function inspectVolume(
  client: EngineClient,
  name: string,
): Promise<EngineVolume | undefined> {
  try {
    const { Driver, Options, Labels, Mountpoint } = decodeVolume(
      await client.call("GET", `/volumes/${encodeURIComponent(name)}`),
    );
    const volume = { driver: Driver, options: Options, labels: Labels };
    const { localVolumes, memoryVolumes, paths } = localVolumesOf({
      Volumes: [{ Name: name, Driver, Options, Mountpoint }],
    });
    if (localVolumes?.length !== 1 || memoryVolumes !== undefined) return volume;
    // Before 23.0, `CreatedAt` changes with the volume's files (moby/moby#38274). The directory above the data stays.
    const identity = await identityAt(dirname(Mountpoint));
    return { ...volume, identity, ...defined({ files: paths?.get(name) }) };
  } catch (error) {
    if (error instanceof NotFoundError) return undefined;
    throw error;
  }
}
