/** A directory in memory for the temporary files of tests. Unit tests make and remove thousands, which is slow on a disk. */
import { accessSync, constants, mkdtempSync, rmSync, statfsSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { cleanUpAtExit } from "../../src/lab/exit.ts";

const MEMORY = "/dev/shm";
/** A container's /dev/shm has 64 MB by default, and some tests write more. */
const ROOM_BYTES = 1024 ** 3;

/** Makes the directory, and removes it when the process ends. Returns undefined if this machine has no suitable one. */
export function scratchInMemory(): string | undefined {
  try {
    const { bavail, bsize } = statfsSync(MEMORY);
    if (bavail * bsize < ROOM_BYTES) return undefined;
    const directory = mkdtempSync(join(MEMORY, "weft-"));
    cleanUpAtExit(() => rmSync(directory, { recursive: true, force: true }));
    // Some tests run scripts that they have written, which the mount option noexec forbids.
    const script = join(directory, "script");
    writeFileSync(script, "", { mode: 0o700 });
    accessSync(script, constants.X_OK);
    return directory;
  } catch {
    return undefined;
  }
}
