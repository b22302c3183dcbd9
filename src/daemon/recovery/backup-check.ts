/** Verifies a backup, for `weft backup --check` and before a restore. It needs no daemon and no unlock key. */
import { existsSync } from "node:fs";
import { join } from "node:path";
import { NewerFormatError } from "../../base/disk/file-format.ts";
import { WrongFileError } from "../../base/disk/files.ts";
import { InvalidParameterError, messageOf, UnavailableError } from "../../base/errors.ts";
import { ObjectTables } from "../../manager/store/object-tables.ts";
import { storeDirectory } from "../../manager/store/open-store.ts";
import { storeFile } from "../../manager/store/sqlite-driver.ts";
import { openStoreFile } from "../../manager/store/sqlite-file.ts";
import { isLocked } from "../../manager/store/store-keys.ts";
import { certificatesDirectory } from "../../shared/certificates/join.ts";
import { KEY_FILE, NodeCertificates } from "../../shared/certificates/node-certificates.ts";
import { type SavedState, SavedStateFile } from "../life/saved-state.ts";
import { CannotRunTarError, unpack } from "./backup-archive.ts";
import { type Counts, type ReadManifest, verifiedManifest } from "./backup-manifest.ts";

export interface CheckedBackup {
  /** The manager that made it. */
  readonly state: SavedState;
  /** In milliseconds since 1970. */
  readonly madeAt: number;
  readonly counts: Counts;
  /** Whether a restore needs the unlock key. */
  readonly isLocked: boolean;
  readonly manifest: ReadManifest;
}

/** Extracts the backup into `directory`, and throws unless it is whole. */
export async function unpackChecked(file: string, directory: string): Promise<CheckedBackup> {
  try {
    await unpack(file, directory);
    return await checkFiles(directory);
  } catch (error) {
    // The content of the file is not at fault.
    const others = [UnavailableError, WrongFileError, NewerFormatError, CannotRunTarError];
    if (others.some((kind) => error instanceof kind)) throw error;
    const reason = messageOf(error).replaceAll(`${directory}/`, "");
    throw new InvalidParameterError(`${file} is no backup of a cluster, or is damaged: ${reason}`, {
      cause: error,
    });
  }
}

async function checkFiles(directory: string): Promise<CheckedBackup> {
  const manifest = await verifiedManifest(directory);
  const state = new SavedStateFile(directory).read();
  if (state?.role !== "manager") throw new Error("it has no manager");
  const certificates = certificatesDirectory(directory);
  const hasKey = existsSync(join(certificates, KEY_FILE));
  if (!hasKey || NodeCertificates.loadLocked(certificates) === undefined) {
    throw new Error("it has no certificate");
  }
  const counts = countObjects(storeDirectory(directory));
  if (counts["cluster"] === undefined) throw new Error("its store has no cluster");
  const expected = manifest.counts ?? counts;
  for (const kind of Object.keys({ ...expected, ...counts })) {
    const [has, wanted] = [counts[kind] ?? 0, expected[kind] ?? 0];
    if (has !== wanted) throw new Error(`it has ${has} of ${wanted} objects of the kind ${kind}`);
  }
  const madeAt = Date.parse(manifest.createdAt);
  return { state, madeAt, counts, manifest, isLocked: isLocked(storeDirectory(directory)) };
}

function countObjects(directory: string): Counts {
  const database = openStoreFile(storeFile(directory));
  try {
    const [result] = Object.values(database.prepare("PRAGMA quick_check(1)").get() ?? {});
    if (result !== "ok") throw new Error(`its store is damaged: ${String(result)}`);
    return new ObjectTables(database).counts();
  } finally {
    database.close();
  }
}
