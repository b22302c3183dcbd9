/** Reads the paths of the user's own machine that a project mounts. */
import { existsSync, type Stats } from "node:fs";
import { lstat, readdir, readFile, readlink, realpath, stat } from "node:fs/promises";
import { basename, dirname, join, posix } from "node:path";
import { fileFailure } from "../../base/disk/files.ts";
import { InvalidParameterError, SystemError } from "../../base/errors.ts";
import { CannotRunError, runProgram } from "../../base/process/program.ts";
import type { PackEntry } from "../../shared/cluster/tasks/packs.ts";

/** A project that would send more is refused. Each task has its files in memory. */
export const FILES_MAX = 1_000;
export const BYTES_MAX = 10 * 1024 * 1024;
/** The count of the files that are not sent ends here. */
export const COUNTED_MAX = 10_000;
/** Git is ended after this time. */
const GIT_MS_MAX = 120_000;
/** They only make Git keep a directory. PostgreSQL refuses a directory that has one. */
const MARKERS = [".gitkeep", ".keep", ".gitignore"];
/** macOS puts it into each directory that its Finder has shown. */
const FINDER_FILE = ".DS_Store";

/** Symbolic links are followed, as a bind mount does. */
export type Found = "missing" | "directory" | "other" | "tracked file" | "untracked file";

export interface Tree {
  readonly entries: readonly PackEntry[];
  /** The owner of the first entry that other users cannot read. */
  readonly owner: { readonly uid: number; readonly gid: number } | undefined;
  /** The relative paths that are not among the entries, because Git does not track them. */
  readonly others: readonly string[];
}

export async function examine(path: string): Promise<Found> {
  if (!existsSync(path)) return "missing";
  const real = await realpath(path);
  const stats = await stat(real);
  if (!stats.isFile()) return stats.isDirectory() ? "directory" : "other";
  const tracked = await trackedIn(dirname(real), basename(real));
  return tracked?.length ? "tracked file" : "untracked file";
}

/** The files that Git tracks in a directory, by their paths in it. Undefined outside a repository, and without Git. */
export async function trackedIn(
  directory: string,
  name = ".",
): Promise<readonly string[] | undefined> {
  if (!existsSync(directory))
    return (await trackedIn(dirname(directory), basename(directory))) && [];
  // A hook of Git sets GIT_DIR, which would make this directory the top of the repository.
  const { GIT_DIR: _, GIT_WORK_TREE: __, GIT_INDEX_FILE: ___, ...kept } = process.env;
  const args = ["--literal-pathspecs", "ls-files", "-z", "--recurse-submodules", "--", name];
  try {
    const { status, stdout, stderr } = await runProgram("git", ["-C", directory, ...args], {
      environment: { ...kept, LC_ALL: "C" },
      deadlineMs: GIT_MS_MAX,
    });
    if (status === 0) return stdout.split("\0").slice(0, -1);
    // Git cannot enter the directory of a database that another user owns.
    if (/not a git repository|cannot change to/.test(stderr)) return undefined;
    throw new SystemError(`Git does not list the files of ${directory}: ${stderr.trim()}`);
  } catch (error) {
    if (error instanceof CannotRunError) return undefined;
    throw error;
  }
}

export interface TreeInit {
  /** The path in messages. */
  readonly name: string;
  /** Without it, all files are read. */
  readonly tracked?: readonly string[] | undefined;
  /** The relative paths of other mounts. They are not entered. */
  readonly skipped: readonly string[];
}

/** Reads the files that one project sends, within its limits. */
export class TreeReader {
  #files = 0;
  #bytes = 0;

  async read(root: string, { name, tracked, skipped }: TreeInit): Promise<Tree> {
    const wanted =
      tracked && new Set([".", ...tracked.flatMap((it) => withParents(it.normalize()))]);
    const [entries, others]: [PackEntry[], string[]] = [[], []];
    let owner: Tree["owner"];
    const visit = async (path: string): Promise<void> => {
      const file = basename(path);
      if (skipped.includes(path) || file === ".git" || file === FINDER_FILE) return;
      const onDisk = join(root, path);
      if (wanted?.has(path.normalize()) === false) return await count(onDisk, path, others);
      const stats = await (path === "." ? stat : lstat)(onDisk);
      if (wanted !== undefined && MARKERS.includes(file)) return;
      // The umask of each clone decides whether the group may write.
      const mode = wanted !== undefined && stats.isDirectory() ? 0o755 : stats.mode & 0o755;
      if ((mode & (stats.isDirectory() ? 0o001 : 0o004)) === 0)
        owner ??= { uid: stats.uid, gid: stats.gid };
      entries.push(await this.#entryOf(onDisk, stats, { name, path, mode }));
      if (!stats.isDirectory()) return;
      const children = await (wanted === undefined ? readdir(onDisk) : namesIn(onDisk));
      if (children === undefined) others.push(path);
      for (const child of children?.toSorted() ?? []) await visit(posix.join(path, child));
    };
    await visit(".").catch((error: NodeJS.ErrnoException) => {
      throw error.path === undefined ? error : fileFailure("read", error.path, error);
    });
    return { entries, owner, others };
  }

  async #entryOf(
    onDisk: string,
    stats: Stats,
    { name, path, mode }: { readonly name: string; readonly path: string; readonly mode: number },
  ): Promise<PackEntry> {
    if (stats.isDirectory()) return { kind: "directory", path, mode };
    this.#bytes += stats.size;
    if (++this.#files > FILES_MAX || this.#bytes > BYTES_MAX) {
      throw new InvalidParameterError(
        `with ${name}, the project would send more than ${FILES_MAX} files or ${BYTES_MAX / 2 ** 20} MB. COPY the files into an image, or write an absolute path of the servers`,
      );
    }
    if (stats.isSymbolicLink()) return { kind: "link", path, target: await readlink(onDisk) };
    if (stats.isFile()) return { kind: "file", path, mode, data: await readFile(onDisk) };
    throw new InvalidParameterError(
      `${name}/${path} is no regular file, so the nodes cannot get it. Remove it`,
    );
  }
}

function withParents(path: string): readonly string[] {
  return path === "." ? [] : [path, ...withParents(posix.dirname(path))];
}

/** Adds the files at and below the path. A directory that cannot be read counts as one. */
async function count(onDisk: string, path: string, files: string[]): Promise<void> {
  if (files.length >= COUNTED_MAX || [FINDER_FILE, ...MARKERS].includes(basename(path))) return;
  const stats = await lstat(onDisk).catch(() => undefined);
  const children = stats?.isDirectory() ? await namesIn(onDisk) : undefined;
  if (children === undefined) files.push(path);
  for (const child of children?.toSorted() ?? [])
    await count(join(onDisk, child), `${path}/${child}`, files);
}

function namesIn(directory: string): Promise<readonly string[] | undefined> {
  return readdir(directory).catch(() => undefined);
}
