/** The directory in which the daemon prepares backups. */
import { rm } from "node:fs/promises";
import { join } from "node:path";
import type { Logger } from "../../base/logger.ts";

export function backupDirectory(dataDir: string): string {
  return join(dataDir, "backup.new");
}

/** Removes the files of backups that a crash has interrupted. They have the cluster's secrets. */
export async function removeUnfinishedBackups(dataDir: string, log: Logger): Promise<void> {
  await rm(backupDirectory(dataDir), { recursive: true, force: true }).catch((error: unknown) =>
    log.error("cannot remove an unfinished backup", { error }),
  );
}
