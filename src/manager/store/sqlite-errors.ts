/** Explains SQLite's errors for the cluster's store, with the file's path and the fix. */

import { writeFailure } from "../../base/disk/files.ts";
import { messageOf, SystemError, UnavailableError } from "../../base/errors.ts";

/** SQLite's primary result codes, which are the low byte of the extended ones. */
const SQLITE_BUSY = 5;
const SQLITE_READONLY = 8;
const SQLITE_CORRUPT = 11;
const SQLITE_FULL = 13;
const SQLITE_NOTADB = 26;

const REPAIR =
  "Stop weft daemon and run 'weft repair': it keeps what is intact and takes the rest from the newest automatic copy";

/** The store's file is damaged. `weft repair` fixes it. */
export class StoreDamagedError extends SystemError {
  constructor(path: string, what: string, options?: ErrorOptions) {
    super(`the cluster store ${path} is damaged: ${what}. ${REPAIR}`, options);
  }
}

export function isBusy(error: unknown): boolean {
  return resultCode(error) === SQLITE_BUSY;
}

export function isDamage(error: unknown): boolean {
  return [SQLITE_CORRUPT, SQLITE_NOTADB].includes(resultCode(error) ?? 0);
}

export function openError(path: string, error: unknown): unknown {
  if (isDamage(error)) return new StoreDamagedError(path, messageOf(error), { cause: error });
  const failure = writeFailure(path, codedAsFile(error));
  if (failure instanceof UnavailableError) return failure;
  return new SystemError(`cannot open the cluster store ${path}: ${messageOf(error)}`, {
    cause: error,
  });
}

export function writeError(path: string, error: unknown): Error {
  if (isDamage(error)) return new StoreDamagedError(path, messageOf(error), { cause: error });
  const failure = writeFailure(path, codedAsFile(error));
  return new UnavailableError(
    failure instanceof UnavailableError
      ? failure.message
      : `cannot write the cluster store ${path}: ${messageOf(error)}`,
    { cause: error },
  );
}

/** Converts SQLite's codes for a full or read-only disk to the system's codes. */
function codedAsFile(error: unknown): unknown {
  const code = { [SQLITE_FULL]: "ENOSPC", [SQLITE_READONLY]: "EROFS" }[resultCode(error) ?? 0];
  return code === undefined ? error : Object.assign(new Error(messageOf(error)), { code });
}

function resultCode(error: unknown): number | undefined {
  if (!(error instanceof Error) || !("errcode" in error)) return undefined;
  return typeof error.errcode === "number" ? error.errcode & 0xff : undefined;
}
