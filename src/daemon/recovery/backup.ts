/** `weft backup`: a manager's cluster as one file, made while the cluster is at work. */
import { cpSync, mkdtempSync } from "node:fs";
import { rm } from "node:fs/promises";
import { join } from "node:path";
import { type Clock, delay, within } from "../../base/clock.ts";
import { makePrivateDirectory, writeFailure } from "../../base/disk/files.ts";
import { UnavailableError } from "../../base/errors.ts";
import { storeDirectory } from "../../manager/store/open-store.ts";
import { KINDS, type Store } from "../../manager/store/store.ts";
import { certificatesDirectory } from "../../shared/certificates/join.ts";
import type { BackupRequest } from "../api/request/backend.ts";
import { type SavedState, SavedStateFile } from "../life/saved-state.ts";
import type { ManagerRole } from "../manager/manager-role.ts";
import { packed } from "./backup-archive.ts";
import { backupDirectory } from "./backup-directory.ts";
import { type Counts, writeManifest } from "./backup-manifest.ts";

/** The time for most managers to confirm the store's revision. It includes an election. Then the backup is refused. */
const CONFIRM_MS_MAX = 10_000;
const ATTEMPT_MS = 2_000;
const RETRY_MS = 100;
const OUTDATED =
  "this manager cannot confirm with most managers that it has all changes. " +
  "Make the backup on another manager, or save what this one has with 'weft backup --allow-outdated FILE'";

export interface BackupInit {
  readonly dataDir: string;
  readonly manager: Pick<
    ManagerRole,
    "store" | "isOpen" | "isReplaced" | "replicated" | "readAlone" | "diskProblem"
  >;
  readonly state: SavedState;
  readonly clock: Clock;
}

/** Sends a backup that has all changes from before the call. Each backup has a directory of its own. */
export async function sendBackup(init: BackupInit, request: BackupRequest): Promise<void> {
  const { dataDir, manager, clock } = init;
  const createdAt = new Date(clock.now()).toISOString();
  const isCurrent = await isConfirmed(init);
  if (!isCurrent && !request.allowsOutdated) {
    const cause = manager.diskProblem === "" ? "" : `. A likely cause: ${manager.diskProblem}`;
    throw new UnavailableError(`${OUTDATED}${cause}`);
  }
  const parent = backupDirectory(dataDir);
  let directory: string | undefined;
  try {
    makePrivateDirectory(parent);
    const own = (directory = mkdtempSync(`${parent}/`));
    const copy = (store: Store) => copyManager(init, store, own);
    const counts = manager.isOpen
      ? await copy(manager.store)
      : await manager.readAlone({ copyDir: join(own, "etcd") }, copy);
    await writeManifest(own, { createdAt, isCurrent, counts });
    await request.send(packed(own), isCurrent);
  } catch (error) {
    throw writeFailure(parent, error);
  } finally {
    if (directory !== undefined) await rm(directory, { recursive: true, force: true });
  }
}

/** Whether this manager has all changes that the cluster has acknowledged. A leader that is cut off may lack some too. */
async function isConfirmed({ manager, clock }: BackupInit): Promise<boolean> {
  const until = clock.monotonic() + CONFIRM_MS_MAX;
  while (!manager.isReplaced && clock.monotonic() < until) {
    const { replicated } = manager;
    if (replicated === undefined) return manager.isOpen;
    if (await within(clock, ATTEMPT_MS, replicated.refresh(ATTEMPT_MS)).catch(() => false)) {
      return true;
    }
    await delay(clock, "backup", RETRY_MS);
  }
  return false;
}

/** Takes the certificates, the keys and the objects in one turn of the event loop, so that they match. */
async function copyManager(init: BackupInit, store: Store, directory: string): Promise<Counts> {
  const { dataDir, state } = init;
  const snapshot = store.view();
  cpSync(certificatesDirectory(dataDir), certificatesDirectory(directory), { recursive: true });
  new SavedStateFile(directory).write(state);
  await store.copyTo(storeDirectory(directory));
  const counts = KINDS.map((kind) => [kind, snapshot.list(kind).length] as const);
  return Object.fromEntries(counts.filter(([, count]) => count > 0));
}
