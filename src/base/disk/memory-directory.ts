/** Directories for secrets and keys. With systemd, /run is in memory. On other hosts each gets a tmpfs of its own. */
import { existsSync } from "node:fs";
import { readdir, readFile, rm, stat, statfs, writeFile } from "node:fs/promises";
import { dirname, join } from "node:path";
import { SystemError } from "../errors.ts";
import { runProgram } from "../process/program.ts";
import { Serial } from "../serial.ts";
import { makePrivateDirectory } from "./files.ts";

/** statfs(2)'s numbers for file systems in memory: tmpfs and ramfs. */
const MEMORY_FILE_SYSTEMS: ReadonlySet<number> = new Set([0x0102_1994, 0x8584_58f6]);
/** A `mount` or `umount` that takes longer is killed. */
const TOOL_DEADLINE_MS = 30_000;

/** A second mount would hide the files in the first one. */
const mounts = new Serial();

export async function isInMemory(directory: string): Promise<boolean> {
  return MEMORY_FILE_SYSTEMS.has((await statfs(directory)).type);
}

/** Creates a directory in memory that only this user can read. Files that it has on a disk move into the memory. */
export function ensureInMemory(directory: string): Promise<void> {
  return mounts.run(async () => {
    makePrivateDirectory(directory);
    if (await isInMemory(directory)) return;
    const files = await takeFiles(directory);
    const args = ["-t", "tmpfs", "-o", "mode=0700,nosuid,nodev", "weft-secrets", directory];
    await run("mount", args).catch((cause: unknown) => {
      const message = `secrets are kept in memory only, and no tmpfs can be mounted on ${directory}`;
      throw new SystemError(message, { cause });
    });
    for (const [path, content] of files) await writeFile(path, content, { mode: 0o600 });
  });
}

/** Removes the directory and the file system that was mounted for it. */
export function removeMemoryDirectory(directory: string): Promise<void> {
  return mounts.run(async () => {
    if (!existsSync(directory)) return;
    for (const entry of await readdir(directory)) {
      await rm(join(directory, entry), { recursive: true, force: true });
    }
    const [own, parent] = await Promise.all([stat(directory), stat(dirname(directory))]);
    if (own.dev !== parent.dev) await run("umount", [directory]);
    await rm(directory, { recursive: true, force: true });
  });
}

/** Removes the directory's files, and resolves with their contents by path. Below a mount they would stay for ever. */
async function takeFiles(directory: string): Promise<ReadonlyMap<string, Buffer>> {
  const files = new Map<string, Buffer>();
  for (const entry of await readdir(directory, { withFileTypes: true })) {
    const path = join(directory, entry.name);
    if (entry.isFile()) files.set(path, await readFile(path));
  }
  for (const path of files.keys()) await rm(path);
  return files;
}

async function run(tool: string, args: readonly string[]): Promise<void> {
  const { status, stderr } = await runProgram(tool, args, { deadlineMs: TOOL_DEADLINE_MS });
  if (status !== 0) throw new SystemError(`${tool}: ${stderr.trim()}`);
}
