/**
 * Empties the SQLite store of a cluster that has moved to etcd. No version of Weft accepts the remaining file as a
 * cluster.
 */

import { join } from "node:path";
import { DatabaseSync } from "node:sqlite";
import { removeFile, syncWritten } from "../../base/disk/files.ts";

/** No version reads this format. Earlier ones report that they need the version that wrote it. */
const RETIRED_SCHEMA = 1_000;

/** Makes room for a store that returns to SQLite. Returns the path of the removed file. */
export function removeSqlite(directory: string): string {
  const path = join(directory, "cluster.sqlite");
  for (const suffix of ["", "-wal", "-shm"]) removeFile(`${path}${suffix}`);
  return path;
}

/** Removes the cluster's objects and keys. */
export function retireSqlite(directory: string): void {
  const path = removeSqlite(directory);
  const database = new DatabaseSync(path);
  database.exec(`
    CREATE TABLE meta (name TEXT PRIMARY KEY, value INTEGER NOT NULL) WITHOUT ROWID;
    CREATE TABLE objects (
      kind TEXT NOT NULL, id TEXT NOT NULL, json TEXT NOT NULL, PRIMARY KEY (kind, id)) WITHOUT ROWID;
    CREATE TABLE secrets (name TEXT PRIMARY KEY, value TEXT NOT NULL) WITHOUT ROWID;
    INSERT INTO meta VALUES ('schema', ${RETIRED_SCHEMA}), ('revision', 0), ('compacted', 0);
  `);
  database.close();
  syncWritten(path);
}
