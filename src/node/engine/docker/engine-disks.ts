/** The file systems on which the Docker Engine keeps images, containers and volumes. */
import { readFile, stat } from "node:fs/promises";
import { type DiskSpace, diskSpaceOf } from "../../../base/disk/disk-space.ts";
import type { EngineInfo } from "../../../shared/docker/engine-objects.ts";
import { hasContainerdStore } from "./store-kind.ts";

const CONTAINERD_CONFIG = "/etc/containerd/config.toml";
const CONTAINERD_ROOT = "/var/lib/containerd";
/** The socket of a containerd that the Engine has started itself. Its files are in `data-root`. */
const OWN_CONTAINERD = /\/docker\/containerd\/containerd\.sock$/;

/** `data-root`, and then containerd's directory if that has the images and the containers' layers. */
export async function dataDirectoriesOf(
  { DockerRootDir = "", DriverStatus, Containerd }: EngineInfo,
  configPath: string = CONTAINERD_CONFIG,
): Promise<readonly string[]> {
  const hasStore = hasContainerdStore({ DriverStatus });
  if (!hasStore || OWN_CONTAINERD.test(Containerd.Address)) return [DockerRootDir];
  const config = await readFile(configPath, "utf8").catch(() => "");
  // The tables after the first heading belong to plugins, which have roots of their own.
  const [general = ""] = config.split(/^[ \t]*\[/m);
  const root = /^[ \t]*root[ \t]*=[ \t]*["']([^"'\n]+)["']/m.exec(general)?.[1];
  return [DockerRootDir, root ?? CONTAINERD_ROOT];
}

/** Each file system once, under its first directory. Directories that cannot be read are left out. */
export async function disksOf(directories: readonly string[]): Promise<readonly DiskSpace[]> {
  const disks = new Map<number, DiskSpace>();
  for (const directory of directories) {
    const device = (await stat(directory).catch(() => undefined))?.dev;
    if (device === undefined || disks.has(device)) continue;
    const disk = await diskSpaceOf(directory);
    if (disk !== undefined) disks.set(device, disk);
  }
  return [...disks.values()];
}
