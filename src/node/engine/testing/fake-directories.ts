/** The directories of a fake host. The node has no facts about a path that no test has made. */
import type { Directory } from "../../../shared/cluster/objects.ts";

export class FakeDirectories {
  /** By path. The last one is mounted over the others. */
  readonly #stacks = new Map<string, Directory[]>();
  #time = 0;

  /** Each identity is born after the earlier ones. */
  newIdentity(): string {
    return `inode-${(++this.#time).toString(36)}`;
  }

  /** A new directory on the root file system, in place of any other. */
  make(path: string, hasFiles = false): void {
    this.#stacks.set(path, [{ ...this.newDisk(hasFiles), mountPoint: "/" }]);
  }

  /** A look at any other unknown path has no facts. */
  lack(path: string): void {
    this.#stacks.set(path, [{ storage: "absent", identity: "", mountPoint: "/" }]);
  }

  /** A single file or a socket. */
  makeFile(path: string): void {
    this.#stacks.set(path, [{ storage: "file", identity: "", mountPoint: "/" }]);
  }

  newDisk(hasFiles = false): Directory {
    return { storage: "disk", identity: this.newIdentity(), mountPoint: "", hasFiles };
  }

  /** Mounts a disk or a shared file system over the path's directory, which is made if it does not exist. */
  mount(path: string, disk: Directory | "shared"): void {
    if (!this.#stacks.has(path)) this.make(path);
    const top: Directory =
      disk === "shared"
        ? { storage: disk, identity: this.newIdentity(), mountPoint: path }
        : { ...disk, mountPoint: path };
    this.#stacks.get(path)?.push(top);
  }

  /** Returns the disk, for a later `mount`. */
  unmount(path: string): Directory | undefined {
    const stack = this.#stacks.get(path) ?? [];
    return stack.length > 1 ? stack.pop() : undefined;
  }

  setFiles(path: string, hasFiles: boolean, atMs = Date.now()): void {
    const top = this.look(path);
    const changedAtMs = Math.max(Math.floor(atMs), (top?.changedAtMs ?? 0) + 1);
    if (top?.hasFiles !== undefined)
      this.#stacks.get(path)?.splice(-1, 1, { ...top, hasFiles, changedAtMs });
  }

  look(path: string): Directory | undefined {
    return this.#stacks.get(path)?.at(-1);
  }
}
