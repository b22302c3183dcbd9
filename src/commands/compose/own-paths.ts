/** Reads the paths of the user's own machine that a project mounts. */
import { existsSync, type Stats } from "node:fs";
import { lstat, readdir, readFile, readlink, realpath, stat } from "node:fs/promises";
import { basename, dirname, join, posix, relative } from "node:path";
import { type Json, recordOf, stringOf } from "../../base/data/decode.ts";
import { fileFailure } from "../../base/disk/files.ts";
import { InvalidParameterError } from "../../base/errors.ts";
import { PACK_BYTES_MAX, type PackEntry } from "../../shared/cluster/tasks/packs.ts";
import type { Layout } from "../../shared/cluster/volumes/project-mounts.ts";
import { trackedIn } from "./git-files.ts";

/** The number of files that a project may send. */
export const FILES_MAX = 1_000;
/** The number up to which the files that are not sent are counted. */
export const COUNTED_MAX = 10_000;
/** The text that Git LFS leaves in the place of a file that it has not fetched. */
const LFS_POINTER = /^version https:\/\/git-lfs\.github\.com\/spec\/v1\r?\noid sha256:/;
const LFS_POINTER_BYTES_MAX = 1_024;
/** The files that only make Git keep a directory. PostgreSQL refuses a directory that has one. */
const MARKERS = [".gitkeep", ".keep", ".gitignore"];
/** The file that macOS puts into each directory that its Finder has shown. */
const FINDER_FILE = ".DS_Store";

/** The kind of thing at a path. Symbolic links are followed, as a bind mount does. */
export type Found = "missing" | "directory" | "other" | "tracked file" | "untracked file";

export interface Tree {
  readonly entries: readonly PackEntry[];
  /** The owner of the first entry that other users cannot read. */
  readonly owner: { readonly uid: number; readonly gid: number } | undefined;
  /** The relative paths that are not among the entries, because Git does not track them. */
  readonly others: readonly string[];
  /** All directories with their own modes and owners, also those that are not among the entries. */
  readonly directories: readonly (Layout[number] & { readonly isSent: boolean })[];
}

export const NO_TREE: Tree = { entries: [], owner: undefined, others: [], directories: [] };

export async function examine(path: string): Promise<Found> {
  if (!existsSync(path)) return "missing";
  const real = await realpath(path);
  const stats = await stat(real);
  if (!stats.isFile()) return stats.isDirectory() ? "directory" : "other";
  const tracked = await trackedIn(dirname(real), basename(real));
  return tracked?.files.length ? "tracked file" : "untracked file";
}

export async function isLFSPointer(path: string): Promise<boolean> {
  const stats = await stat(path).catch(() => undefined);
  if (!stats?.isFile() || stats.size >= LFS_POINTER_BYTES_MAX) return false;
  return LFS_POINTER.test(await readFile(path, "latin1"));
}

/** Refuses a file that is only a pointer of Git LFS. `name` is its path in the message. */
async function refuseLFSPointer(path: string, name: string): Promise<void> {
  if (await isLFSPointer(path))
    throw new InvalidParameterError(`${name} is only a pointer of Git LFS. Run 'git lfs pull'`);
}

/**
 * Refuses pointers of Git LFS among the configs and secrets. Docker's CLI reads the files of configs and secrets, so no
 * `TreeReader` sees them.
 */
export async function refusePointerPayloads({ configs, secrets }: Json): Promise<void> {
  const payloads = [configs, secrets].flatMap((each) => Object.values(recordOf(each)));
  for (const path of payloads.flatMap((each) => stringOf(recordOf(each)["file"]) ?? []))
    await refuseLFSPointer(path, relative(".", path));
}

export interface TreeInit {
  /** The path in messages. */
  readonly name: string;
  /** For a volume: the files to read, or those to leave out. Without either, the tree is read whole. */
  readonly only?: readonly string[];
  readonly except?: readonly string[];
  /** The relative paths of other mounts. They are not entered. */
  readonly skipped: readonly string[];
}

/** Reads the files that one project sends, within its limits. */
export class TreeReader {
  #files = 0;
  #bytes = 0;

  async read(root: string, { name, only, except, skipped }: TreeInit): Promise<Tree> {
    const wanted = only && new Set([".", ...only.flatMap((it) => withParents(it.normalize()))]);
    const unwanted = new Set(except?.map((it) => it.normalize()));
    const isVolume = (only ?? except) !== undefined;
    const [entries, others]: [PackEntry[], string[]] = [[], []];
    const directories: Tree["directories"][number][] = [];
    let owner: Tree["owner"];
    const visit = async (path: string): Promise<void> => {
      const file = basename(path);
      if (skipped.includes(path) || file === ".git" || file === FINDER_FILE) return;
      if (unwanted.has(path.normalize()) || (isVolume && MARKERS.includes(file))) return;
      const isSent = wanted?.has(path.normalize()) ?? true;
      if (!isSent && others.length >= COUNTED_MAX) return;
      const onDisk = join(root, path);
      const found = (path === "." ? stat : lstat)(onDisk);
      // A program that runs on this machine may remove its files, or close them to this user.
      const stats = await (isSent ? found : found.catch(() => undefined));
      if (stats === undefined || !(isSent || stats.isDirectory())) return void others.push(path);
      const { uid, gid } = stats;
      // The umask of each clone decides whether the group may write.
      const mode = wanted !== undefined && stats.isDirectory() ? 0o755 : stats.mode & 0o755;
      if (isSent && (mode & (stats.isDirectory() ? 0o001 : 0o004)) === 0) owner ??= { uid, gid };
      if (isSent) entries.push(await this.#entryOf(onDisk, stats, { name, path, mode }));
      if (!stats.isDirectory()) return;
      directories.push({ path, mode: stats.mode & 0o777, uid, gid, isSent });
      const children = await (wanted === undefined ? readdir(onDisk) : namesIn(onDisk));
      if (children === undefined) others.push(path);
      for (const child of children?.toSorted() ?? []) await visit(posix.join(path, child));
    };
    await visit(".").catch((error: NodeJS.ErrnoException) => {
      throw error.path === undefined ? error : fileFailure("read", error.path, error);
    });
    return { entries, owner, others, directories };
  }

  async #entryOf(
    onDisk: string,
    stats: Stats,
    { name, path, mode }: { readonly name: string; readonly path: string; readonly mode: number },
  ): Promise<PackEntry> {
    if (stats.isDirectory()) return { kind: "directory", path, mode };
    this.#bytes += stats.size;
    if (++this.#files > FILES_MAX || this.#bytes > PACK_BYTES_MAX) {
      throw new InvalidParameterError(
        `with ${name}, the project would send more than ${FILES_MAX} files or ${PACK_BYTES_MAX / 2 ** 20} MB. COPY the files into an image, or write an absolute path of the servers`,
      );
    }
    if (stats.isSymbolicLink()) return { kind: "link", path, target: await readlink(onDisk) };
    const shown = path === "." ? name : `${name}/${path}`;
    if (!stats.isFile())
      throw new InvalidParameterError(
        `${shown} is no regular file, so the nodes cannot get it. Remove it`,
      );
    await refuseLFSPointer(onDisk, shown);
    return { kind: "file", path, mode, data: await readFile(onDisk) };
  }
}

function withParents(path: string): readonly string[] {
  return path === "." ? [] : [path, ...withParents(posix.dirname(path))];
}

function namesIn(directory: string): Promise<readonly string[] | undefined> {
  return readdir(directory).catch(() => undefined);
}
