/** `weft restore`: makes this host the only manager of the cluster in a backup. */
import { existsSync, rmSync } from "node:fs";
import { join } from "node:path";
import type { Clock } from "../../base/clock.ts";
import { makePrivateDirectory, moveFile, removeFile, syncWritten } from "../../base/disk/files.ts";
import { lockFile } from "../../base/disk/lock.ts";
import { refuseUnreadable } from "../../base/disk/user-files.ts";
import { ConflictError } from "../../base/errors.ts";
import type { Logger } from "../../base/logger.ts";
import { openStore, storeDirectory } from "../../manager/store/open-store.ts";
import { RestoredMark } from "../../manager/store/restored-mark.ts";
import { keepOnlyManager } from "../manager/manager-changes.ts";
import { CONTENT } from "./backup-archive.ts";
import { type CheckedBackup, unpackChecked } from "./backup-check.ts";
import { backupDirectory } from "./backup-directory.ts";
import { MANIFEST } from "./backup-manifest.ts";

export interface RestoreInit {
  readonly dataDir: string;
  readonly file: string;
  readonly clock: Clock;
  readonly log: Logger;
  /** Called with the verified backup, before the host's files change. */
  readonly onChecked?: (backup: CheckedBackup) => void;
}

/** The daemon must not run. The host's files change only after the backup has been verified. */
export async function restoreBackup(init: RestoreInit): Promise<CheckedBackup> {
  const { dataDir, file } = init;
  refuseUnreadable(file);
  const lock = lockFile(
    join(dataDir, "daemon.lock"),
    `a weft daemon uses ${dataDir}: stop it first`,
  );
  const unpacked = backupDirectory(dataDir);
  try {
    refuseMember(dataDir);
    rmSync(unpacked, { recursive: true, force: true });
    makePrivateDirectory(unpacked);
    const backup = await unpackChecked(file, unpacked);
    init.onChecked?.(backup);
    rmSync(join(unpacked, MANIFEST), { force: true });
    const { state, isLocked } = backup;
    await continueFromBackup({ ...init, dataDir: unpacked }, { nodeID: state.nodeID, isLocked });
    syncWritten(unpacked);
    for (const name of CONTENT) {
      // A node that has left keeps a directory for certificates.
      removeFile(join(dataDir, name));
      moveFile(join(unpacked, name), join(dataDir, name));
    }
    return backup;
  } finally {
    removeFile(unpacked);
    lock.release();
  }
}

function refuseMember(dataDir: string): void {
  const present = ["store", "node.json"].find((name) => existsSync(join(dataDir, name)));
  if (present === undefined) return;
  throw new ConflictError(
    `this host is part of a cluster (${join(dataDir, present)} exists): run 'weft reset --force' first, which removes it`,
  );
}

/** Prepares the unpacked files for their manager's first start. */
export async function continueFromBackup(
  init: Pick<RestoreInit, "dataDir" | "clock" | "log">,
  { nodeID, isLocked }: { readonly nodeID: string; readonly isLocked: boolean },
): Promise<void> {
  new RestoredMark(storeDirectory(init.dataDir)).set();
  // A locked manager drops the other managers when it is unlocked.
  if (isLocked) return;
  const store = await openStore(init);
  try {
    await store.update((tx) => keepOnlyManager(tx, nodeID, init.clock.now()));
  } finally {
    await store.close();
  }
}
