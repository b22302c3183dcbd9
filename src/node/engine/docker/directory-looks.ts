/**
 * Looks whether directories of the host have files. It writes nothing, and makes no call on a shared file system, because
 * such a call can hang for ever. The kernel's table of mounts tells those apart.
 */
import { lstat, opendir, readFile, readlink } from "node:fs/promises";
import { posix } from "node:path";
import { type Clock, within } from "../../../base/clock.ts";
import type { Directory } from "../../../shared/cluster/objects.ts";

/** `fuseblk` is absent, because it lies on a block device of this host. */
const SHARED_TYPE =
  /^(nfs4?|cifs|smb3|ceph|glusterfs|lustre|beegfs|gpfs|gfs2|ocfs2|afs|9p|virtiofs|vboxsf|fuse(\..*)?)$/;
const MEMORY_TYPE = /^(tmpfs|ramfs|devtmpfs)$/;
/** As in the kernel. A path with more links has no facts. */
const LINKS_MAX = 40;
/** A disk that does not answer within this time has no facts. Neither has any other one until it answers. */
const LOOK_MS_MAX = 1_500;

/** The type of each mount point's file system. */
export type MountTable = ReadonlyMap<string, string>;

/** Reads proc_pid_mountinfo(5). A mount hides the earlier ones at and below its mount point. */
export function mountTableOf(mountinfo: string): MountTable {
  const mounts = mountinfo.split("\n").flatMap((line) => {
    const fields = line.split(" ");
    const [id, parent, , , escaped] = fields;
    const type = fields[fields.indexOf("-", 6) + 1];
    if (escaped === undefined || type === undefined) return [];
    const path = escaped.replace(/\\([0-7]{3})/g, (_, code) =>
      String.fromCharCode(Number.parseInt(code, 8)),
    );
    return { id, parent, path, type };
  });
  const ids = new Set(mounts.map(({ id }) => id));
  const children = Map.groupBy(mounts, ({ id, parent }) =>
    ids.has(parent) && parent !== id ? parent : undefined,
  );
  const table = new Map<string, string>();
  const enter = (parent: string | undefined, at: string | undefined): void => {
    const below = children.get(parent) ?? [];
    const over = below.filter(({ path }) => path === at);
    const paths = new Set(below.map(({ path }) => path));
    for (const { id, path, type } of over.length > 0 ? over : below) {
      if (over.length === 0 && parentsOf(path).some((each) => paths.has(each))) continue;
      table.set(path, type);
      enter(id, path);
    }
  };
  enter(undefined, undefined);
  return table;
}

function parentsOf(path: string): readonly string[] {
  return path === "/" ? [] : [posix.dirname(path), ...parentsOf(posix.dirname(path))];
}

export function identityOf({ ino, birthtimeMs }: { ino: bigint; birthtimeMs: bigint }): string {
  return `${ino.toString(36)}-${birthtimeMs.toString(36)}`;
}

export class DirectoryLooks {
  readonly #clock: Clock;
  readonly #mountinfo: string;
  /** The looks run one after another, so a broken disk holds at most one of the process's threads. */
  #queue: Promise<unknown> = Promise.resolve();

  constructor(clock: Clock, mountinfo = "/proc/self/mountinfo") {
    this.#clock = clock;
    this.#mountinfo = mountinfo;
  }

  /** Never rejects. A path that is no directory, or that cannot be read in time, gives undefined. */
  async at(paths: readonly string[]): Promise<readonly (Directory | undefined)[]> {
    if (paths.length === 0) return [];
    const found: (Directory | undefined)[] = [];
    let isAwaited = true;
    const looks = this.#queue.then(async () => {
      if (!isAwaited) return;
      const mounts = mountTableOf(await readFile(this.#mountinfo, "utf8"));
      for (const path of paths) found.push(await this.#look(path, mounts).catch(() => undefined));
    });
    this.#queue = looks.catch(() => {});
    const done = this.#queue;
    // The limit holds for each path, so a slow host with many volumes still gets its facts.
    for (let before = -1; found.length > before; ) {
      before = found.length;
      if (await within(this.#clock, LOOK_MS_MAX, done)) break;
    }
    isAwaited = false;
    return paths.map((_, at) => found[at]);
  }

  /** Follows the path name by name, because a link may lead to a shared file system. */
  async #look(path: string, mounts: MountTable): Promise<Directory | undefined> {
    const names = path.split("/");
    let [here, links] = ["/", 0];
    for (let name = names.shift(); name !== undefined; name = names.shift()) {
      const next = posix.resolve(here, name);
      const { mountPoint, type } = mountOf(next, mounts);
      if (SHARED_TYPE.test(type) || type === "autofs") {
        const target = posix.resolve(next, ...names);
        const last = mountOf(target, mounts);
        // A call below `autofs` would start a mount, and wait for it.
        if (SHARED_TYPE.test(last.type)) return this.#shared(last.mountPoint);
        if (last.type === "autofs" || SHARED_TYPE.test(type)) return undefined;
        here = last.mountPoint;
        names.splice(0, names.length, ...target.slice(here.length).split("/"));
        continue;
      }
      const stats = await lstat(next).catch((error: NodeJS.ErrnoException) => {
        if (error.code !== "ENOENT") throw error;
      });
      if (stats === undefined) return { storage: "absent", identity: "", mountPoint };
      if (stats.isSymbolicLink()) {
        if (++links > LINKS_MAX) return undefined;
        const target = await readlink(next);
        names.unshift(...target.split("/"));
        if (target.startsWith("/")) here = "/";
      } else if (stats.isDirectory()) here = next;
      else return undefined;
    }
    const { mountPoint, type } = mountOf(here, mounts);
    const stats = await lstat(here, { bigint: true });
    return {
      storage: MEMORY_TYPE.test(type) ? "memory" : "disk",
      identity: identityOf(stats),
      mountPoint,
      changedAtMs: Math.max(0, Number(stats.ctimeMs)),
      hasFiles: await hasFiles(here),
    };
  }

  /** Its identity has the present time as its birth, so the directory below the mount counts as an older copy. */
  #shared(mountPoint: string): Directory {
    const identity = `shared-${Math.floor(this.#clock.now()).toString(36)}`;
    return { storage: "shared", identity, mountPoint };
  }
}

function mountOf(path: string, mounts: MountTable): { mountPoint: string; type: string } {
  const mountPoint = [path, ...parentsOf(path)].find((each) => mounts.has(each)) ?? "/";
  // A root file system on the network or on FUSE belongs to this host alone.
  return { mountPoint, type: mountPoint === "/" ? "" : (mounts.get(mountPoint) ?? "") };
}

async function hasFiles(path: string): Promise<boolean> {
  for await (const { name } of await opendir(path, { bufferSize: 2 }))
    if (name !== "lost+found") return true;
  return false;
}
