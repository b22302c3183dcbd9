/** Finds the directory of a volume or a bind mount, and the containers that may write it. */
import { realpath, stat } from "node:fs/promises";
import { canonicalHostPath, isAtOrBelow, overlaps } from "../../base/disk/host-path.ts";
import { ConflictError } from "../../base/errors.ts";
import { isBoundPath, nounOf } from "../../shared/cluster/volumes/copy-records.ts";
import { boundDeviceOf } from "../../shared/cluster/volumes/local-volumes.ts";
import { isSystemPath } from "../../shared/cluster/volumes/system-paths.ts";
import { decoder, flag, labels, list, object, text, texts } from "../../shared/docker/fields.ts";
import type { EngineClient } from "../engine/docker/engine-client.ts";

export interface VolumeDirectory {
  readonly volume: string;
  /** The directory on the host. Undefined if the Engine has no such volume. */
  readonly path: string | undefined;
}

export interface Writer {
  readonly id: string;
  readonly name: string;
  /** The container's state as in `docker ps`, such as "running". */
  readonly state: string;
}

const decodeVolume = decoder(object({ Driver: text, Options: labels, Mountpoint: text }));
const decodeInfo = decoder(object({ DockerRootDir: text }));
const Mounts = list(object({ Name: text, Source: text, RW: flag }));
const decodeContainers = decoder(list(object({ Id: text, Names: texts, State: text, Mounts })));

export async function directoryOf(
  engine: EngineClient,
  volume: string,
  dataDir: string,
): Promise<VolumeDirectory> {
  if (isBoundPath(volume)) return await bound(engine, { volume, path: volume }, dataDir);
  const found = await engine.call("GET", `/volumes/${encodeURIComponent(volume)}`, {
    harmless: [404],
  });
  if (found === undefined) return { volume, path: undefined };
  const { Driver, Options, Mountpoint } = decodeVolume(found);
  const device = boundDeviceOf(Options);
  if (device !== undefined) return await bound(engine, { volume, path: device }, dataDir);
  if (Driver !== "local") throw new ConflictError(`volume ${volume} belongs to a plugin`);
  // A daemon that cannot see the Engine's files must not take them for empty.
  const [own, parent] = await Promise.all([stat(Mountpoint), stat(`${Mountpoint}/..`)]);
  if (Options["device"] && own.dev === parent.dev)
    throw new ConflictError(`the device of volume ${volume} is mounted only while a task uses it`);
  return { volume, path: Mountpoint };
}

/** The directory of a bind mount. A restore of a directory such as /var/lib would delete the state of Weft or of the Engine. */
async function bound(
  engine: EngineClient,
  { volume, path }: { readonly volume: string; readonly path: string },
  dataDir: string,
): Promise<VolumeDirectory> {
  const real = (each: string) => realpath(each).catch(() => each);
  const { DockerRootDir } = decodeInfo(await engine.call("GET", "/info"));
  for (const own of [dataDir, DockerRootDir]) {
    if (isAtOrBelow(await real(own), await real(path)))
      throw new ConflictError(`${nounOf(volume)} contains ${own}, and is no service's data`);
  }
  return { volume, path: canonicalHostPath(path) };
}

/**
 * The containers that may write the directory. Ended containers are included. A mount of the host's root, as monitors have
 * it, does not count.
 */
export async function writersOf(
  engine: EngineClient,
  directories: readonly VolumeDirectory[],
): Promise<readonly Writer[]> {
  const containers = await engine.call("GET", "/containers/json", { query: { all: true } });
  const reaches = (name: string, source: string) =>
    directories.some(
      ({ volume, path }) =>
        name === volume ||
        (path && source && !isSystemPath(source) && overlaps(path, canonicalHostPath(source))),
    );
  return decodeContainers(containers)
    .filter((each) => each.Mounts.some(({ Name, Source, RW }) => RW && reaches(Name, Source)))
    .map(({ Id, Names, State }) => ({ id: Id, name: Names[0]?.slice(1) ?? Id, state: State }));
}

export async function requireNoWriter(
  engine: EngineClient,
  directory: VolumeDirectory,
): Promise<void> {
  const writers = await writersOf(engine, [directory]);
  const writer = writers.find(({ state }) => ["running", "paused", "restarting"].includes(state));
  if (writer !== undefined)
    throw new ConflictError(
      `the container ${writer.name} writes ${nounOf(directory.volume)}: stop it`,
    );
}
