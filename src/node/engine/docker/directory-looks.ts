/**
 * Looks whether directories of the host have files. It writes nothing, and makes no call on a shared file system, because
 * such a call can hang for ever. The kernel's table of mounts tells those apart.
 */
import { lstat, opendir, readFile, readlink } from "node:fs/promises";
import { posix } from "node:path";
import { type Clock, within } from "../../../base/clock.ts";
import type { Directory } from "../../../shared/cluster/objects.ts";

/** Any other file system counts as local. A mistake here then causes a wait, and no start without the files. */
const SHARED_TYPES: ReadonlySet<string> = new Set([
  ...["nfs", "nfs4", "cifs", "smb3", "ceph", "glusterfs"],
  ...["lustre", "beegfs", "gpfs", "gfs2", "ocfs2", "afs"],
  ...["glusterfs", "ceph", "ceph-fuse", "mfs", "lizardfs", "juicefs", "seaweedfs", "sshfs"].map(
    inFUSE,
  ),
  ...["s3fs", "gcsfuse", "geesefs", "goofys", "rclone"].map(inFUSE),
]);
const MEMORY_TYPE = /^(tmpfs|ramfs|devtmpfs)$/;
/** As in the kernel. A path with more links has no facts. */
const LINKS_MAX = 40;
/** A disk that does not answer within this time has no facts. */
const CALL_MS_MAX = 1_500;
/** A tree with more directories counts as having files. */
const EMPTY_DIRECTORIES_MAX = 32;
const LATE: Directory = { storage: "late", identity: "", mountPoint: "" };

class LateError extends Error {}

function inFUSE(name: string): string {
  return `fuse.${name}`;
}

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
  /** By mount point. The calls on a disk run one after another, so a broken disk holds at most one of the process's threads. */
  readonly #queues = new Map<string, Promise<unknown>>();
  /** The disks whose present call is overdue. Further calls there fail at once. */
  readonly #hanging = new Set<string>();

  constructor(clock: Clock, mountinfo = "/proc/self/mountinfo") {
    this.#clock = clock;
    this.#mountinfo = mountinfo;
  }

  /** Never rejects. A path that cannot be read gives undefined. */
  async at(paths: readonly string[]): Promise<readonly (Directory | undefined)[]> {
    if (paths.length === 0) return [];
    const table = this.#call("/proc", () => readFile(this.#mountinfo, "utf8")).then(mountTableOf);
    const found: (Directory | undefined)[] = [];
    for (const path of paths) {
      const look = table.then((mounts) => this.#look(path, mounts));
      found.push(await look.catch((error) => (error instanceof LateError ? LATE : undefined)));
    }
    return found;
  }

  async #call<T>(mountPoint: string, call: () => Promise<T>): Promise<T> {
    if (this.#hanging.has(mountPoint)) throw new LateError();
    const result = (this.#queues.get(mountPoint) ?? Promise.resolve()).then(call);
    const done = result.catch(() => {});
    this.#queues.set(mountPoint, done);
    void done.then(() => {
      this.#hanging.delete(mountPoint);
      if (this.#queues.get(mountPoint) === done) this.#queues.delete(mountPoint);
    });
    if (await within(this.#clock, CALL_MS_MAX, done)) return await result;
    if (this.#queues.has(mountPoint)) this.#hanging.add(mountPoint);
    throw new LateError();
  }

  /** Follows the path name by name, because a link may lead to a shared file system. */
  async #look(path: string, mounts: MountTable): Promise<Directory | undefined> {
    const names = path.split("/");
    let [here, links] = ["/", 0];
    for (let name = names.shift(); name !== undefined; name = names.shift()) {
      const next = posix.resolve(here, name);
      const { mountPoint, type } = mountOf(next, mounts);
      if (SHARED_TYPES.has(type) || type === "autofs") {
        const target = posix.resolve(next, ...names);
        const last = mountOf(target, mounts);
        // A call below `autofs` would start a mount, and wait for it.
        if (SHARED_TYPES.has(last.type)) return this.#shared(last.mountPoint);
        if (last.type === "autofs" || SHARED_TYPES.has(type)) return undefined;
        here = last.mountPoint;
        names.splice(0, names.length, ...target.slice(here.length).split("/"));
        continue;
      }
      const stats = await this.#call(mountPoint, () => lstat(next)).catch(
        (error: NodeJS.ErrnoException) => {
          if (error.code !== "ENOENT") throw error;
        },
      );
      if (stats === undefined) return { storage: "absent", identity: "", mountPoint };
      if (stats.isSymbolicLink()) {
        if (++links > LINKS_MAX) return undefined;
        const target = await this.#call(mountPoint, () => readlink(next));
        names.unshift(...target.split("/"));
        if (target.startsWith("/")) here = "/";
      } else if (stats.isDirectory()) here = next;
      else return { storage: "file", identity: "", mountPoint };
    }
    const { mountPoint, type } = mountOf(here, mounts);
    const stats = await this.#call(mountPoint, () => lstat(here, { bigint: true }));
    return {
      storage: MEMORY_TYPE.test(type) ? "memory" : "disk",
      identity: identityOf(stats),
      mountPoint,
      changedAtMs: Math.max(0, Number(stats.ctimeMs)),
      hasFiles: await this.#call(mountPoint, () => hasFiles(here, mounts)),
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

/** Empty directories are no files, because users prepare a new disk with them. Sockets and pipes hold no data. A mount below the path may have some. */
async function hasFiles(path: string, mounts: MountTable): Promise<boolean> {
  const directories = [path];
  for (const directory of directories) {
    for await (const entry of await opendir(directory, { bufferSize: 2 })) {
      const below = posix.join(directory, entry.name);
      if (entry.name === "lost+found" || entry.isSocket() || entry.isFIFO()) continue;
      if (!entry.isDirectory() || mounts.has(below)) return true;
      if (directories.push(below) > EMPTY_DIRECTORIES_MAX) return true;
    }
  }
  return false;
}
