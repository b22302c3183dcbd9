/** Searches files for values of the store that are not encrypted, whatever the files' format is. */
import { createReadStream } from "node:fs";
import { readdir, stat } from "node:fs/promises";
import { join } from "node:path";

/** Each object has a version, and the CA's key is in PEM. An encrypted value is base64 and has neither text. */
const MARKS = ['"version":{"index":', "PRIVATE KEY-----"];
const MARK_BYTES_MAX = Math.max(...MARKS.map((mark) => mark.length));
const READ_BYTES = 1024 * 1024;

/** Whether the file, or a file below the directory, has such a value. A missing file has none. */
export async function hasPlainValues(path: string, signal?: AbortSignal): Promise<boolean> {
  try {
    if (!(await stat(path)).isDirectory()) return await hasMark(path, signal);
    for (const name of await readdir(path)) {
      if (await hasPlainValues(join(path, name), signal)) return true;
    }
    return false;
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === "ENOENT") return false;
    throw error;
  }
}

async function hasMark(path: string, signal: AbortSignal | undefined): Promise<boolean> {
  let tail = Buffer.alloc(0);
  for await (const chunk of createReadStream(path, { highWaterMark: READ_BYTES })) {
    signal?.throwIfAborted();
    const bytes = Buffer.concat([tail, chunk as Buffer]);
    if (MARKS.some((mark) => bytes.includes(mark))) return true;
    tail = bytes.subarray(-MARK_BYTES_MAX);
  }
  return false;
}
