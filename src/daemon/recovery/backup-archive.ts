/** The file of a backup: a manager's files as a compressed tar archive. Neither direction holds it in memory. */
import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { open } from "node:fs/promises";
import { pipeline } from "node:stream/promises";
import { fileFailure, toolFailure, WrongFileError } from "../../base/disk/files.ts";
import { messageOf, SystemError } from "../../base/errors.ts";

/** The paths in a backup, below the data directory. A node is a member from the moment when it has the last one. */
export const CONTENT = ["certificates", "store", "node.json"] as const;

/** The host has no tar, or cannot start it. */
export class CannotRunTarError extends SystemError {}

/** The archive of the files in `directory`. It ends with an error unless tar has succeeded. */
export async function* packed(directory: string): AsyncIterable<Uint8Array> {
  const tar = spawn("tar", ["-C", directory, "-cz", ...CONTENT], {
    env: environment(),
    stdio: ["ignore", "pipe", "pipe"],
  });
  const ending = failureOf(tar);
  try {
    yield* tar.stdout as AsyncIterable<Uint8Array>;
    const failure = await ending;
    if (failure !== undefined) throw new SystemError(`the backup cannot be packed: ${failure}`);
  } finally {
    tar.kill();
    await ending;
  }
}

/** Extracts the archive into `directory`. `file` may be a pipe. */
export async function unpack(file: string, directory: string): Promise<void> {
  await using input = await open(file).catch((error: unknown) => {
    throw fileFailure("read", file, error);
  });
  const tar = spawn("tar", ["-C", directory, "--no-same-owner", "-xz", ...CONTENT], {
    env: environment(),
    stdio: ["pipe", "ignore", "pipe"],
  });
  const ending = failureOf(tar);
  const bytes = input.createReadStream();
  // The input ends early if tar has failed. Its own message has the cause then.
  const inputError = await pipeline(bytes, tar.stdin).catch((error: unknown) => error);
  const failure = await ending;
  if ((inputError as NodeJS.ErrnoException | undefined)?.syscall === "read") {
    throw fileFailure("read", file, inputError);
  }
  if (failure === undefined) return;
  if (tar.pid === undefined) throw new CannotRunTarError(failure);
  if (bytes.bytesRead === 0) {
    throw new WrongFileError(`cannot read ${file}: the file is empty, save it again`);
  }
  throw toolFailure(directory, failure);
}

/** Without the user's options for tar and gzip, and with messages that `toolFailure` knows. */
function environment() {
  return { PATH: process.env["PATH"], LC_ALL: "C" };
}

/** Resolves when tar has ended, with its messages. Undefined after a success. */
async function failureOf(tar: ChildProcess): Promise<string | undefined> {
  let messages = "";
  tar.stderr?.setEncoding("utf8").on("data", (text: string) => (messages += text));
  try {
    const [code, signal] = await once(tar, "close");
    return code === 0 ? undefined : messages.trim() || `tar ended with ${code ?? signal}`;
  } catch (error) {
    return `cannot run tar: ${messageOf(error)}`;
  }
}
