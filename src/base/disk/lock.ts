/**
 * Locks for one process per data directory and one per network namespace. The kernel releases both when the process
 * ends.
 */
import { closeSync, openSync } from "node:fs";
import { createServer, type Server } from "node:net";
import { dirname } from "node:path";
import { DatabaseSync } from "node:sqlite";
import { ConflictError, messageOf } from "../errors.ts";
import { isBoundByPeer } from "../net/abstract-name.ts";
import { makePrivateDirectory, writeFailure } from "./files.ts";

/** The name of the lock that a daemon holds in its network namespace. */
export const DAEMON_LOCK = "weft-daemon";

export interface Lock {
  release(): void;
}

/** Keeps the databases from garbage collection, which would end their locks. */
const held = new Set<DatabaseSync>();

/**
 * An exclusive lock on a file, by SQLite's file locking. Throws ConflictError with `refusal` if another process has it.
 */
export function lockFile(path: string, refusal: string): Lock {
  makePrivateDirectory(dirname(path));
  try {
    // For a read-only disk, SQLite reports only that it cannot open the file.
    closeSync(openSync(path, "a", 0o600));
  } catch (error) {
    throw writeFailure(path, error);
  }
  const database = new DatabaseSync(path, { timeout: 0 });
  try {
    // Writes nothing, not even a journal, so it also works on a full disk.
    database.exec("PRAGMA journal_mode=MEMORY; PRAGMA locking_mode=EXCLUSIVE; BEGIN EXCLUSIVE");
  } catch (error) {
    database.close();
    if (!messageOf(error).includes("locked")) throw error;
    throw new ConflictError(refusal, { cause: error });
  }
  held.add(database);
  return {
    release() {
      held.delete(database);
      database.close();
    },
  };
}

/**
 * An exclusive name in this network namespace, by an abstract unix socket. Throws ConflictError with `refusal` if it is
 * taken. A name taken by a user without rights is ignored.
 */
export function lockNetworkNamespace(name: string, refusal: string): Promise<Lock> {
  return new Promise((resolve, reject) => {
    const server: Server = createServer((socket) => socket.destroy());
    server.unref();
    server.once("error", (error: NodeJS.ErrnoException) => {
      if (error.code !== "EADDRINUSE") reject(error);
      else if (isBoundByPeer(name)) reject(new ConflictError(refusal, { cause: error }));
      else resolve({ release() {} });
    });
    server.listen(`\0${name}`, () => resolve({ release: () => void server.close() }));
  });
}
