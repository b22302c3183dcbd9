/**
 * The directories of labs. A lab has one in /run for sockets and logs, and one of the same name on a disk for the
 * Engines' data. Each names the process that owns the lab.
 */
import { randomBytes } from "node:crypto";
import { existsSync, mkdirSync, renameSync, statfsSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { markOf, type ProcessMark, readMark } from "./process-mark.ts";

/** A short path: a socket's path has 107 bytes at most (unix(7)). */
export const RUN_ROOT = "/run/weft-lab";
/** The prefix of a lab's control groups, `weft-lab-<id>`. */
export const CGROUP_PREFIX = "weft-lab-";
/** This file in a lab's directory identifies the process that made the lab. */
export const OWNER_FILE = "owner.json";
/** This file in a machine's directory identifies the process that holds its namespaces. */
export const HOLDER_FILE = "holder.json";

/** The repository's path. The relative path is the same from src/lab and from dist/cli. */
export const REPOSITORY = new URL("../..", import.meta.url).pathname.replace(/\/$/, "");

const DATA_ROOTS = ["/var/lib/weft-lab", "/run/weft-lab-data", "/dev/shm/weft-lab"];
const OVERLAYFS_MAGIC = 0x794c7630;

/** All directories that may contain labs. */
export const ALL_ROOTS: readonly string[] = [RUN_ROOT, ...DATA_ROOTS];

export interface LabDirectories {
  readonly id: string;
  readonly runDir: string;
  readonly dataDir: string;
}

/** Makes the directories of a new lab, owned by this process. */
export function makeDirectories(): LabDirectories {
  const id = randomBytes(3).toString("hex");
  const runDir = makeOwned(RUN_ROOT, id);
  const dataDir = makeOwned(dataRoot(), id);
  return { id, runDir, dataDir };
}

/** The process that made the lab with this directory. */
export function ownerOf(labDir: string): ProcessMark | undefined {
  return readMark(join(labDir, OWNER_FILE));
}

/**
 * Writes the owner before the directory gets its final name. A concurrent sweep would remove a directory without an
 * owner.
 */
function makeOwned(root: string, id: string): string {
  const [path, fresh] = [join(root, id), join(root, `.new-${id}`)];
  mkdirSync(fresh, { recursive: true });
  writeFileSync(join(fresh, OWNER_FILE), JSON.stringify(markOf(process.pid)));
  renameSync(fresh, path);
  return path;
}

/** The Engine's overlay2 driver does not work on an overlay, such as a container's root. */
function dataRoot(): string {
  const usable = DATA_ROOTS.find((root) => {
    const parent = join(root, "..");
    return existsSync(parent) && statfsSync(parent).type !== OVERLAYFS_MAGIC;
  });
  return usable ?? "/var/lib/weft-lab";
}
