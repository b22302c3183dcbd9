/**
 * The tasks' own /etc/hosts on this host's disk, one file for each task that needs one. The Engine mounts the file. It
 * is written after the container is created, since it has the container's ID as a name.
 */
import { rmSync } from "node:fs";
import { chmod, chown, readdir, stat, writeFile } from "node:fs/promises";
import { dirname, join } from "node:path";
import { makePrivateDirectory, writeFailure } from "../../../base/disk/files.ts";
import type { ContainerConfig, ContainerMount, FileOwner } from "../engine.ts";
import { type HostsFileInit, hostsFile, needsHostsFile } from "./hosts-file.ts";

const READABLE_BY_ALL = 0o644;

export class HostsFiles {
  readonly #directory: string;

  constructor(directory: string) {
    this.#directory = directory;
  }

  /** Creates or empties the task's file if it needs one, and resolves with a config that mounts it. */
  async createEmpty(config: ContainerConfig): Promise<ContainerConfig> {
    if (!needsHostsFile(config)) return config;
    const source = this.#pathOf(config.taskID);
    // A full disk accepts an empty file. One byte makes it fail here, before each attempt creates a container.
    await replaceContent(source, "\n");
    await replaceContent(source, "");
    const mount: ContainerMount = {
      type: "bind",
      source,
      target: "/etc/hosts",
      readOnly: config.readOnly === true,
      isOwnFile: true,
    };
    return { ...config, mounts: [...config.mounts, mount] };
  }

  /** The container's root may change the file, like the Engine's own. */
  async write(config: ContainerConfig, init: HostsFileInit, root: FileOwner): Promise<void> {
    const path = this.#pathOf(config.taskID);
    if (root.uid !== 0 || root.gid !== 0) await chown(path, root.uid, root.gid);
    await replaceContent(path, hostsFile(config, init));
  }

  /** Whether the file of this path is one of these, and was never written: its container is incomplete. */
  async isEmpty(path: string): Promise<boolean> {
    if (!path.startsWith(`${this.#directory}/`)) return false;
    return (await stat(path)).size === 0;
  }

  /** The tasks with a file. */
  async tasks(): Promise<readonly string[]> {
    return await readdir(this.#directory).catch((error: NodeJS.ErrnoException) => {
      if (error.code === "ENOENT") return [];
      throw error;
    });
  }

  /** At once, so that the caller's check of the task still holds. */
  remove(taskID: string): void {
    rmSync(this.#pathOf(taskID), { force: true });
  }

  #pathOf(taskID: string): string {
    return join(this.#directory, taskID);
  }
}

/** In place, because a container may have the file mounted. */
async function replaceContent(path: string, text: string): Promise<void> {
  try {
    makePrivateDirectory(dirname(path));
    await writeFile(path, text);
    await chmod(path, READABLE_BY_ALL);
  } catch (error) {
    throw writeFailure(path, error);
  }
}
