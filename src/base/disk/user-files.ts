/** Files that users name: reads their texts, and writes a file whole or not at all. */
import { randomBytes } from "node:crypto";
import {
  accessSync,
  constants,
  existsSync,
  lstatSync,
  readFileSync,
  readlinkSync,
  statSync,
} from "node:fs";
import { open, readdir, rename, rm } from "node:fs/promises";
import { basename, dirname, join, resolve } from "node:path";
import { buffer } from "node:stream/consumers";
import { pipeline } from "node:stream/promises";
import { parseLargeJson, WHOLE_BYTES_MAX } from "../data/large-json.ts";
import { ConflictError, messageOf } from "../errors.ts";
import { decodeText } from "../text/encoding.ts";
import { plainText } from "../text/plain-text.ts";
import { fileFailure, syncEntries, WrongFileError } from "./files.ts";

/** The file's bytes. Throws an error that names the path, the cause and the fix. */
export function readUserFile(path: string): Buffer {
  let bytes: Buffer;
  try {
    bytes = readFileSync(path);
  } catch (error) {
    throw fileFailure("read", path, error);
  }
  if (bytes.length > 0) return bytes;
  throw new WrongFileError(`cannot read ${path}: the file is empty, save it again`);
}

/** Throws the same errors for a path that cannot be read. It reads nothing, so the path may be a pipe. */
export function refuseUnreadable(path: string): void {
  try {
    accessSync(path, constants.R_OK);
    if (statSync(path).isDirectory()) throw systemError("EISDIR");
  } catch (error) {
    throw fileFailure("read", path, error);
  }
}

/** Throws an error that names the source and the line of a wrong byte. */
export function userText(bytes: Uint8Array, source: string): string {
  const text = decodeText(bytes);
  if (typeof text === "string") return text;
  throw new WrongFileError(`cannot read ${source}: it ${text.problem}, save it as UTF-8`);
}

export async function readStandardInput(): Promise<string> {
  return userText(await buffer(process.stdin), "the standard input");
}

/** The value of a JSON file. */
export function readUserJson(path: string): unknown {
  const bytes = readUserFile(path);
  const text = bytes.length > WHOLE_BYTES_MAX ? undefined : userText(bytes, path);
  try {
    return text === undefined ? parseLargeJson(bytes) : JSON.parse(text);
  } catch (cause) {
    throw new WrongFileError(`${path} is not JSON: ${plainText(messageOf(cause))}`, { cause });
  }
}

export interface UserFileInit {
  /** Refuses to replace a file. */
  readonly isNew?: boolean;
}

/**
 * Writes a file that only this user can read. An earlier file keeps its content until the new one is complete. The
 * content is requested when the file could be created.
 */
export async function writeUserFile(
  path: string,
  content: () => AsyncIterable<string | Uint8Array>,
  { isNew = false }: UserFileInit = {},
): Promise<void> {
  let target = path;
  try {
    target = linkedPath(path);
    refuseUnfit(target, isNew);
    await replace(target, content);
  } catch (error) {
    throw fileFailure("write", target, error);
  }
}

/** The path with its symbolic links resolved. A new file would replace the link itself. */
function linkedPath(path: string): string {
  // Throws for links that form a loop.
  statSync(path, { throwIfNoEntry: false });
  const isLink = lstatSync(path, { throwIfNoEntry: false })?.isSymbolicLink() === true;
  return isLink ? linkedPath(resolve(dirname(path), readlinkSync(path))) : path;
}

function refuseUnfit(path: string, isNew: boolean): void {
  const there = statSync(path, { throwIfNoEntry: false });
  if (path.endsWith("/") || there?.isDirectory() === true) throw systemError("EISDIR");
  if (there === undefined) return;
  if (!there.isFile()) {
    throw new WrongFileError(`cannot write ${path}: it is a device or a pipe, name a file`);
  }
  if (isNew) throw systemError("EEXIST");
}

function systemError(code: string): Error {
  return Object.assign(new Error(code), { code });
}

async function replace(
  path: string,
  content: () => AsyncIterable<string | Uint8Array>,
): Promise<void> {
  await removeUnfinished(path);
  // Two commands must not write to the same file.
  const unfinished = `${path}.${randomBytes(4).toString("hex")}.new`;
  await using file = await open(unfinished, "wx", 0o600);
  try {
    await pipeline(content, file.createWriteStream({ flush: true }));
    if (!existsSync(unfinished)) {
      throw new ConflictError(`cannot write ${path}: another command writes it at the same time`);
    }
    await rename(unfinished, path);
    await syncEntries(dirname(path));
  } catch (error) {
    await rm(unfinished, { force: true });
    throw error;
  }
}

/** Removes the files of interrupted commands. A command that still writes its file fails then. */
async function removeUnfinished(path: string): Promise<void> {
  const [directory, name] = [dirname(path), basename(path)];
  // A directory may be writable and not readable.
  for (const other of await readdir(directory).catch(() => [])) {
    if (!other.startsWith(name) || !/^\.[0-9a-f]{8}\.new$/.test(other.slice(name.length))) continue;
    await rm(join(directory, other), { force: true });
  }
}
