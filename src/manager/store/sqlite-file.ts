/** Opens the store's SQLite file: private, locked, and in the current format. */
import { chmodSync, closeSync, openSync, statSync } from "node:fs";
import { dirname } from "node:path";
import { DatabaseSync } from "node:sqlite";
import { NewerFormatError } from "../../base/disk/file-format.ts";
import { makePrivateDirectory, syncWritten } from "../../base/disk/files.ts";
import { ConflictError } from "../../base/errors.ts";
import { isBusy, isDamage, openError } from "./sqlite-errors.ts";

/** Raise `current` only when an older program would misread the store, and add a migration (docs/internals/hacking.md). */
const FORMAT = { current: 1, since: "0.1.0" };
/** Added to the format's number while values are encrypted. */
const ENCRYPTED = 500;
/** SQL that turns format 1 into format 2, format 2 into format 3, and so on. */
const MIGRATIONS: readonly string[] = [];
/** Version 0.1.0 keeps a log of changes in a file of format 1. object-migrations.ts has the old forms of objects. */
const DROP_CHANGE_LOG = "DROP TABLE IF EXISTS changes";

const TABLES = `
  CREATE TABLE IF NOT EXISTS meta (name TEXT PRIMARY KEY, value INTEGER NOT NULL) WITHOUT ROWID;
  CREATE TABLE IF NOT EXISTS objects (
    kind TEXT NOT NULL, id TEXT NOT NULL, json TEXT NOT NULL, PRIMARY KEY (kind, id)) WITHOUT ROWID;
  CREATE TABLE IF NOT EXISTS secrets (name TEXT PRIMARY KEY, value TEXT NOT NULL) WITHOUT ROWID;
  INSERT OR IGNORE INTO meta VALUES
    ('schema', ${FORMAT.current}), ('needs', '${FORMAT.since}'), ('revision', 0);
`;

/** A larger write-ahead log is truncated after a checkpoint. */
const LOG_BYTES_MAX = 4 * 1024 * 1024;
/** The file is compacted if it has this many free pages, and more free than used ones. */
const FREE_PAGES_MIN = 256;

export interface FormatSteps {
  readonly current: number;
  readonly migrations: readonly string[];
}

/**
 * Opens the store's file, or creates it. The kernel releases the lock when the process ends. A file of a newer format
 * is not written to.
 */
export function openStoreFile(
  path: string,
  steps: FormatSteps = { current: FORMAT.current, migrations: MIGRATIONS },
): DatabaseSync {
  let database: DatabaseSync | undefined;
  try {
    makePrivate(path);
    database = new DatabaseSync(path, { timeout: 0 });
    lock(database);
    bringToFormat(database, path, steps);
    // The exclusive lock comes first: SQLite then needs no shared memory for WAL.
    database.exec(
      `PRAGMA journal_mode = WAL; PRAGMA synchronous = FULL; PRAGMA secure_delete = ON; PRAGMA journal_size_limit = ${LOG_BYTES_MAX}`,
    );
    if (!hasTables(database)) database.exec(TABLES);
    shrink(database);
    return database;
  } catch (error) {
    database?.close();
    if (isBusy(error)) {
      throw new ConflictError(
        `the cluster store ${path} is in use by another process: stop the other weft daemon, or give this one its own --data-dir`,
        { cause: error },
      );
    }
    throw error instanceof NewerFormatError ? error : openError(path, error);
  }
}

/** The file has the CA's key, so it is private before the first byte is written. */
export function makePrivate(path: string): void {
  const directory = dirname(path);
  makePrivateDirectory(directory);
  chmodSync(directory, 0o700);
  closeSync(openSync(path, "a", 0o600));
  chmodSync(path, 0o600);
}

function lock(database: DatabaseSync): void {
  database.exec("PRAGMA locking_mode = EXCLUSIVE; BEGIN IMMEDIATE; COMMIT");
}

function hasTables(database: DatabaseSync): boolean {
  const sql =
    "SELECT count(*) AS found FROM sqlite_master WHERE name IN ('meta', 'objects', 'secrets')";
  return database.prepare(sql).get()?.["found"] === 3;
}

function bringToFormat(database: DatabaseSync, path: string, steps: FormatSteps): void {
  if (!hasTables(database)) return;
  const meta = database.prepare("SELECT value FROM meta WHERE name = ?");
  const stored = Number(meta.get("schema")?.["value"]);
  const isEncrypted = stored > ENCRYPTED && stored < 2 * ENCRYPTED;
  const found = isEncrypted ? stored - ENCRYPTED : stored;
  if (found > steps.current) {
    throw new NewerFormatError(path, {
      format: found,
      needs: String(meta.get("needs")?.["value"] ?? ""),
    });
  }
  if (found >= steps.current) return;
  copyInto(database, `${path}.format-${found}`);
  const migrations = steps.migrations.slice(found - 1, steps.current - 1).join(";\n");
  database.exec(
    `BEGIN; ${migrations}; INSERT OR REPLACE INTO meta VALUES ('schema', ${steps.current}), ('needs', '${FORMAT.since}'); COMMIT`,
  );
}

/** Keeps earlier versions of Weft from opening a file whose values they cannot read. */
export function markEncrypted(database: DatabaseSync, isEncrypted: boolean): void {
  const mark = database.prepare("UPDATE meta SET value = ? WHERE name = ?");
  mark.run(FORMAT.current + (isEncrypted ? ENCRYPTED : 0), "schema");
  // Without a version, the error advises to install the one that wrote the file.
  mark.run(isEncrypted ? "" : FORMAT.since, "needs");
}

/** Keeps an existing copy, which a failed migration has left. */
function copyInto(database: DatabaseSync, path: string): void {
  makePrivate(path);
  if (statSync(path).size === 0) database.prepare("VACUUM INTO ?").run(path);
  syncWritten(path);
}

/** Gives unused space back to the file system. */
function shrink(database: DatabaseSync): void {
  const count = (sql: string) => Number(Object.values(database.prepare(sql).get() ?? {})[0]);
  try {
    database.exec(DROP_CHANGE_LOG);
    const free = count("PRAGMA freelist_count");
    if (free < FREE_PAGES_MIN || 2 * free < count("PRAGMA page_count")) return;
    database.exec("VACUUM; PRAGMA wal_checkpoint(TRUNCATE)");
  } catch (error) {
    // On a full disk the file keeps its size.
    if (isDamage(error)) throw error;
  }
}
