/**
 * Reads and writes below a directory that containers can change at any time. Each step begins at an open directory, and
 * follows no symbolic link, so no program can lead it out of its volume.
 */
import { constants, type Stats } from "node:fs";
import * as fs from "node:fs/promises";
import { posix } from "node:path";
import { syncEntries } from "../../../base/disk/files.ts";
import { PACK_BYTES_MAX, type PackEntry } from "../../../shared/cluster/tasks/packs.ts";
import type { FileOwner } from "../../engine/engine.ts";
import { type Content, fileContent } from "./copy-plan.ts";

/** The name of a file until it is complete. */
const UNFINISHED = ".weft-unfinished";
/** The errors for a path that is missing, or has something else than a directory on its way. */
const UNREACHED = ["ENOENT", "ENOTDIR", "ELOOP"];
const { O_RDONLY, O_DIRECTORY, O_NOFOLLOW, O_NONBLOCK } = constants;

export class OpenTree {
  readonly #root: string;

  constructor(root: string) {
    this.#root = root;
  }

  /** The content at the path. Undefined if nothing lies there. */
  contentAt(path: string): Promise<Content | undefined> {
    return unless(UNREACHED, () =>
      this.#at(path, async (entry): Promise<Content> => {
        const stats = await fs.lstat(entry);
        if (stats.isDirectory()) return "directory";
        if (stats.isSymbolicLink()) return `link ${await fs.readlink(entry)}`;
        if (!isSendable(stats)) return "other";
        await using file = await fs.open(entry, O_RDONLY | O_NOFOLLOW | O_NONBLOCK);
        return isSendable(await file.stat()) ? fileContent(await file.readFile()) : "other";
      }),
    );
  }

  async namesIn(path: string): Promise<readonly string[]> {
    return (await unless(UNREACHED, () => this.#in(path, (it) => fs.readdir(it)))) ?? [];
  }

  /** Removes the path, unless it is a directory with content. */
  async remove(path: string): Promise<void> {
    await unless([...UNREACHED, "ENOTEMPTY"], () =>
      this.#at(path, async (entry) => {
        await ((await fs.lstat(entry)).isDirectory() ? fs.rmdir : fs.unlink)(entry);
        await syncEntries(posix.dirname(entry));
      }),
    );
  }

  /** Gives an entry another name in its directory. */
  async rename(path: string, name: string): Promise<void> {
    await this.#at(path, (entry) => fs.rename(entry, `${posix.dirname(entry)}/${name}`));
  }

  /**
   * Writes an entry. A replaced file keeps its owner, because the program may have set that. By default, a new one gets
   * its directory's.
   */
  async write(entry: PackEntry, owner?: FileOwner): Promise<void> {
    await this.#in(posix.dirname(entry.path), async (directory) => {
      const path = `${directory}/${posix.basename(entry.path)}`;
      const replaced = await unless(UNREACHED, () => fs.lstat(path));
      const isInherited = replaced !== undefined && replaced.size > 0;
      const { uid, gid } = isInherited ? replaced : (owner ?? (await fs.stat(directory)));
      if (entry.kind === "directory") {
        await fs.mkdir(path);
        await this.setAccess(entry.path, entry.mode, { uid, gid });
      } else {
        const unfinished = `${directory}/${UNFINISHED}`;
        await fs.rm(unfinished, { force: true });
        await create(unfinished, entry, { uid, gid });
        await fs.rename(unfinished, path);
      }
      await syncEntries(directory);
    });
  }

  async setAccess(path: string, mode: number, owner?: FileOwner): Promise<void> {
    await this.#at(path, async (entry) => {
      await using file = await fs.open(entry, O_RDONLY | O_NOFOLLOW | O_NONBLOCK);
      if (owner !== undefined) await file.chown(owner.uid, owner.gid);
      await file.chmod(mode);
    });
  }

  #at<T>(path: string, use: (entry: string) => Promise<T>): Promise<T> {
    return this.#in(posix.dirname(path), (it) => use(`${it}/${posix.basename(path)}`));
  }

  /** Opens a directory, and calls `use` with a path that stays this directory. */
  async #in<T>(path: string, use: (directory: string) => Promise<T>): Promise<T> {
    await using opened = new AsyncDisposableStack();
    let here = this.#root;
    for (const name of path === "." ? [] : path.split("/")) {
      const directory = await fs.open(`${here}/${name}`, O_RDONLY | O_DIRECTORY | O_NOFOLLOW);
      here = `/proc/self/fd/${opened.use(directory).fd}`;
    }
    return await use(here);
  }
}

function isSendable(stats: Stats): boolean {
  return stats.isFile() && stats.size <= PACK_BYTES_MAX;
}

async function create(
  path: string,
  entry: Exclude<PackEntry, { kind: "directory" }>,
  { uid, gid }: FileOwner,
): Promise<void> {
  if (entry.kind === "link") {
    await fs.symlink(entry.target, path);
    return await fs.lchown(path, uid, gid);
  }
  await using file = await fs.open(path, "wx", 0o600);
  await file.writeFile(entry.data);
  await file.chown(uid, gid);
  await file.chmod(entry.mode);
  await file.sync();
}

/** The result of `run`, or undefined after an error with one of these codes. */
async function unless<T>(codes: readonly string[], run: () => Promise<T>): Promise<T | undefined> {
  try {
    return await run();
  } catch (error) {
    if (codes.includes((error as NodeJS.ErrnoException).code ?? "")) return undefined;
    throw error;
  }
}
