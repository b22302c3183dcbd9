/**
 * Prepares the mounts that replace a project's directories, between a container's creation and its start. The runtime
 * cannot make a mount point in a read-only mount, and would leave its own behind in a volume.
 *
 * Containers can change a volume at any time. So each step begins at an open directory, and follows no link.
 */
import { constants, type Stats } from "node:fs";
import * as fs from "node:fs/promises";
import { posix } from "node:path";
import type { ContainerMount, FileOwner } from "../engine.ts";

/** The time of the empty files and links that this module makes, in seconds. It tells them from a program's own. */
const OWN_TIME = 7_824_742;
/** The search for earlier mount points reads this many names of a volume, the upper ones first. Others stay as empty files. */
const SEARCHED_MAX = 5_000;
/** Any user of the container may write to a project's directory, as in Docker Desktop. */
const OPEN_MODE = 0o777;
const DEFAULT_MODE = 0o755;

/** `path` is relative to the prepared directory. */
export type Point = { readonly path: string } & (
  | { readonly kind: "file" | "directory" }
  | { readonly kind: "link"; readonly target: string }
);

/** The mounts whose mount points lie in `outer`, by their paths in it. */
export function mountsInside<M extends { readonly target: string }>(
  outer: M,
  mounts: readonly M[],
): ReadonlyMap<string, M> {
  const byTarget = new Map(mounts.map((mount) => [posix.resolve("/", mount.target), mount]));
  const holderOf = (path: string): M | undefined =>
    byTarget.get(path) ?? (path === "/" ? undefined : holderOf(posix.dirname(path)));
  return new Map(
    [...byTarget]
      .filter(([target, mount]) => mount !== outer && holderOf(posix.dirname(target)) === outer)
      .map(([target, mount]) => [posix.relative(posix.resolve("/", outer.target), target), mount]),
  );
}

export async function pointsOf(
  outer: ContainerMount,
  mounts: readonly ContainerMount[],
): Promise<readonly Point[]> {
  const points: Point[] = [...(outer.skeleton ?? [])];
  for (const [path, { type, source = "" }] of mountsInside(outer, mounts)) {
    const isFile = type === "bind" && !(await fs.stat(source)).isDirectory();
    points.push({ path, kind: isFile ? "file" : "directory" });
  }
  return points;
}

/** Leaves each name alone that exists. With `owner`, the new directories are writable. */
export async function makePoints(
  root: string,
  points: readonly Point[],
  owner?: FileOwner,
): Promise<void> {
  const makeDirectory = async (path: string) => {
    if ((await fs.lstat(path).catch(() => undefined)) !== undefined) return;
    await fs.mkdir(path);
    await using made = await openDirectory(path);
    await made.chmod(owner === undefined ? DEFAULT_MODE : OPEN_MODE);
    if (owner !== undefined) await made.chown(owner.uid, owner.gid);
  };
  for (const point of points) {
    const make = async (directory: string) => {
      const path = `${directory}/${posix.basename(point.path)}`;
      if (point.kind === "directory") return await makeDirectory(path);
      if (point.kind === "link") await fs.symlink(point.target, path);
      else await fs.writeFile(path, "", { flag: "wx", mode: 0o444 });
      await fs.lutimes(path, OWN_TIME, OWN_TIME);
    };
    await inDirectory(root, posix.dirname(point.path), make, makeDirectory);
  }
}

/** Gives a volume that is as the Engine has made it to the container's user. */
export async function openNewVolume(
  path: string,
  { owner, root }: { readonly owner: FileOwner; readonly root: FileOwner },
): Promise<void> {
  const { uid, mode } = await fs.stat(path);
  if (uid !== root.uid || (mode & OPEN_MODE) !== DEFAULT_MODE || !(await isEmpty(path))) return;
  await fs.chown(path, owner.uid, owner.gid);
  await fs.chmod(path, OPEN_MODE);
}

export async function isEmpty(path: string): Promise<boolean> {
  await using directory = await fs.opendir(path);
  return (await directory.read()) === null;
}

/** Removes the files and links that `makePoints` has made for an earlier version. `isMounted`: a container needs the file. */
export async function removeEarlierPoints(
  root: string,
  points: readonly Point[],
  isMounted: (path: string) => boolean,
): Promise<void> {
  const links = new Map(points.flatMap((it) => (it.kind === "link" ? [[it.path, it.target]] : [])));
  const isEarlier = async (stats: Stats, path: string, onHost: string) => {
    if (stats.mtimeMs !== OWN_TIME * 1_000) return false;
    if (stats.isSymbolicLink()) return links.get(path) !== (await fs.readlink(onHost));
    return stats.size === 0 && !isMounted(path);
  };
  const directories = ["."];
  let left = SEARCHED_MAX;
  for (const parent of directories) {
    if (left <= 0) break;
    await inDirectory(root, parent, async (directory) => {
      for await (const { name } of await fs.opendir(directory)) {
        if (left-- <= 0) break;
        const [path, onHost] = [posix.join(parent, name), `${directory}/${name}`];
        const stats = await fs.lstat(onHost).catch(() => undefined);
        if (stats?.isDirectory()) directories.push(path);
        else if (stats && (await isEarlier(stats, path, onHost))) await fs.unlink(onHost);
      }
    });
  }
}

/** A container has put something else at the name, or has removed it. */
const CHANGED = ["EEXIST", "ENOENT", "ENOTDIR", "ELOOP"];

/** `use` gets a path that stays this directory. `before` runs for each directory on the way. */
async function inDirectory(
  root: string,
  path: string,
  use: (directory: string) => Promise<void>,
  before?: (path: string) => Promise<void>,
): Promise<void> {
  await using opened = new AsyncDisposableStack();
  let here = root;
  try {
    for (const name of path === "." ? [] : path.split("/")) {
      await before?.(`${here}/${name}`);
      here = `/proc/self/fd/${opened.use(await openDirectory(`${here}/${name}`)).fd}`;
    }
    await use(here);
  } catch (error) {
    if (!CHANGED.includes((error as NodeJS.ErrnoException).code ?? "")) throw error;
  }
}

function openDirectory(path: string): Promise<fs.FileHandle> {
  return fs.open(path, constants.O_RDONLY | constants.O_DIRECTORY | constants.O_NOFOLLOW);
}
