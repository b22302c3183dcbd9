/** Changes files so that a power cut does not undo it, and explains errors of files and disks. */
import {
  accessSync,
  closeSync,
  constants,
  existsSync,
  fchmodSync,
  fsyncSync,
  lstatSync,
  mkdirSync,
  openSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { open, rename } from "node:fs/promises";
import { dirname, join } from "node:path";
import { InvalidParameterError, UnavailableError, WeftError } from "../errors.ts";

/** The cause and the fix, by the system's error code. */
const REFUSALS: Readonly<Record<string, string>> = {
  ENOSPC: "the disk is full, make room",
  EDQUOT: "the disk quota is used up, make room",
  EROFS:
    "the file system is read-only, as after a disk error: see 'dmesg', repair it and mount it read-write again",
};

/** A disk that is full or read-only. The write can succeed later. */
export class DiskRefusedError extends UnavailableError {}

/** A DiskRefusedError with the cause and the fix for a full or read-only disk; any other error as it is. */
export function writeFailure(path: string, error: unknown): unknown {
  const reason = REFUSALS[(error as NodeJS.ErrnoException | undefined)?.code ?? ""];
  if (reason === undefined || error instanceof DiskRefusedError) return error;
  return new DiskRefusedError(`cannot write ${path}: ${reason}`, { cause: error });
}

/** The system's messages in the locale C, by its error code. */
const MESSAGES = {
  ENOSPC: "No space left on device",
  EDQUOT: "Disk quota exceeded",
  EROFS: "Read-only file system",
};

/** The same for the errors that a tool such as tar has printed in the locale C. Otherwise an error with the first line. */
export function toolFailure(path: string, stderr: string): unknown {
  const found = Object.entries(MESSAGES).find(([, text]) => stderr.includes(text));
  const [first = ""] = stderr.trim().split("\n");
  return writeFailure(path, Object.assign(new Error(first), { code: found?.[0] }));
}

/** The path is wrong, or the file is. The user can change that. */
export class WrongFileError extends InvalidParameterError {}

/** The same for paths that cannot be used. */
const PROBLEMS: Readonly<Record<string, string>> = {
  EACCES: "permission denied, run the command as root or choose another path",
  EPERM: "the system does not permit it, run the command as root or choose another path",
  EISDIR: "it is a directory, name a file",
  ENOTDIR: "a part of the path is a file and not a directory, check the path",
  EEXIST: "a file of this name exists already, choose another path",
  EFBIG: "no file may have this size there, choose another path",
  ELOOP: "its symbolic links form a loop, check the path",
  ENAMETOOLONG: "the name is too long, choose a shorter one",
};

/** The error of an operation on a file that a user has named, with the path, the cause and the fix. */
export function fileFailure(verb: "read" | "write" | "use", path: string, error: unknown): unknown {
  const { code, message } = (error ?? {}) as NodeJS.ErrnoException;
  if (error instanceof WeftError || code === undefined) return error;
  const refused = writeFailure(path, error);
  if (refused !== error) return refused;
  // Node.js writes "EBUSY: resource busy or locked, open '/path'".
  const [, text = message] = /^[A-Z]+: (.*), \w+/.exec(message) ?? [];
  const cause = code === "ENOENT" ? absence(path) : (PROBLEMS[code] ?? text);
  return new WrongFileError(`cannot ${verb} ${path}: ${cause}`, { cause: error });
}

function absence(path: string): string {
  const directory = dirname(path);
  return existsSync(directory)
    ? "there is no such file, check the path"
    : `the directory ${directory} does not exist, create it or check the path`;
}

/** The same for an error of any file operation, which names its path itself. Other errors stay as they are. */
export function explainedFailure(error: unknown): unknown {
  const { path, syscall } = (error ?? {}) as NodeJS.ErrnoException;
  // The path of a program that cannot be started is a name.
  if (path === undefined || syscall?.startsWith("spawn") === true) return error;
  return fileFailure("use", path, error);
}

/** The file's text. Undefined if there is no such file. */
export function readIfPresent(path: string): string | undefined {
  try {
    return readFileSync(path, "utf8");
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === "ENOENT") return undefined;
    throw error;
  }
}

/** Creates a directory that only this user can read, with its parents. */
export function makePrivateDirectory(path: string): void {
  makeDirectory(path, 0o700);
}

/** Creates a directory with its parents. The names of the new ones are on the disk when it returns. */
export function makeDirectory(path: string, mode = 0o755): void {
  try {
    const missing = [];
    for (let each = path; !existsSync(each); each = dirname(each)) missing.push(each);
    mkdirSync(path, { recursive: true, mode });
    for (const made of missing) syncDirectory(dirname(made));
  } catch (error) {
    throw writeFailure(path, reasonOf(path, error));
  }
}

/** On a read-only disk Node.js reports a missing directory when it creates several. */
function reasonOf(path: string, error: unknown): unknown {
  if ((error as NodeJS.ErrnoException).code !== "ENOENT") return error;
  let parent = dirname(path);
  while (!existsSync(parent)) parent = dirname(parent);
  try {
    accessSync(parent, constants.W_OK);
    return error;
  } catch (reason) {
    return reason;
  }
}

/**
 * Replaces the file, whose directory is created if it is missing. Only this user can read both. The content and the
 * name are on the disk when it resolves.
 */
export async function replaceFile(path: string, text: string | Uint8Array): Promise<void> {
  try {
    makePrivateDirectory(dirname(path));
    const temporary = `${path}.new`;
    await writeSynced(temporary, "w", text);
    await rename(temporary, path);
    await syncEntries(dirname(path));
  } catch (error) {
    throw writeFailure(path, error);
  }
}

/** Appends to the file, which is created if it is missing. The text is on the disk when it resolves. */
export async function appendToFile(path: string, text: string): Promise<void> {
  const isNew = !existsSync(path);
  await writeSynced(path, "a", text).catch((error: unknown) => {
    throw writeFailure(path, error);
  });
  if (isNew) await syncEntries(dirname(path));
}

async function writeSynced(
  path: string,
  flags: "w" | "a",
  text: string | Uint8Array,
): Promise<void> {
  const file = await open(path, flags, 0o600);
  try {
    await file.writeFile(text);
    await file.datasync();
  } finally {
    await file.close();
  }
}

/** A user may write to a directory without the right to open it, and some file systems cannot sync a directory. */
function cannotBeSynced(error: unknown): boolean {
  return ["EACCES", "EINVAL", "ENOTSUP"].includes((error as NodeJS.ErrnoException).code ?? "");
}

/** The directory's new and renamed entries are on the disk when it resolves. */
export async function syncEntries(path: string): Promise<void> {
  try {
    const directory = await open(path, "r");
    try {
      await directory.sync();
    } finally {
      await directory.close();
    }
  } catch (error) {
    if (!cannotBeSynced(error)) throw writeFailure(path, error);
  }
}

/** Replaces the file. Its content and its directory entry are on the disk when it returns. */
export function writeFileAtomic(path: string, text: string, mode = 0o600): void {
  try {
    replaceFileNow(path, text, mode);
  } catch (error) {
    throw writeFailure(path, error);
  }
}

function replaceFileNow(path: string, text: string, mode: number): void {
  const temporary = `${path}.new`;
  const file = openSync(temporary, "w", mode);
  try {
    // A crash may have left a temporary file with another mode.
    fchmodSync(file, mode);
    // writeFileSync repeats a partial write. On a full disk only the second write fails.
    writeFileSync(file, text);
    fsyncSync(file);
  } finally {
    closeSync(file);
  }
  moveFile(temporary, path);
}

function syncPath(path: string): void {
  const file = openSync(path, "r");
  try {
    fsyncSync(file);
  } finally {
    closeSync(file);
  }
}

function syncDirectory(path: string): void {
  try {
    syncPath(path);
  } catch (error) {
    if (!cannotBeSynced(error)) throw error;
  }
}

/** Puts a file or a directory that another program has written on the disk, with all that it contains and with its name. */
export function syncWritten(path: string): void {
  try {
    syncBelow(path);
    syncDirectory(dirname(path));
  } catch (error) {
    throw writeFailure(path, error);
  }
}

function syncBelow(path: string): void {
  const entry = lstatSync(path);
  if (entry.isFile()) syncPath(path);
  if (!entry.isDirectory()) return;
  for (const name of readdirSync(path)) syncBelow(join(path, name));
  syncDirectory(path);
}

/** Renames a file or a directory. A power cut does not undo that. */
export function moveFile(from: string, to: string): void {
  renameSync(from, to);
  for (const directory of new Set([dirname(to), dirname(from)])) syncDirectory(directory);
}

/** Removes the file, or the directory with its content, if there is one. It does not return after a power cut. */
export function removeFile(path: string): void {
  if (lstatSync(path, { throwIfNoEntry: false }) === undefined) return;
  rmSync(path, { recursive: true, force: true });
  syncDirectory(dirname(path));
}
