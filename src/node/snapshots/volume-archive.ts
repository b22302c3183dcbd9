/** Writes a directory as an archive, with GNU tar. */
import { opendir } from "node:fs/promises";
import type { Writable } from "node:stream";
import { pipeline } from "node:stream/promises";
import { SystemError, UnavailableError } from "../../base/errors.ts";
import { type StreamingProgram, startProgram } from "../../base/process/streaming-program.ts";

/**
 * tar's options for writing and reading. ACLs travel as attributes, because `--acls` of tar 1.34 stores the host's names
 * of users.
 */
export const METADATA_OPTIONS = [
  ...["--numeric-owner", "--xattrs", "--xattrs-include=user.*"],
  ...["--xattrs-include=system.posix_acl_*", "--xattrs-include=security.capability"],
];
/** The options with which unchanged files give the same bytes each time, which restic stores once. */
const STABLE_OPTIONS = [
  ...["--format=posix", "--sort=name"],
  "--pax-option=exthdr.name=%d/PaxHeaders/%f,delete=atime,delete=ctime",
];
/** tar's status if a file has changed while it was read. */
const CHANGED = 1;
const environment = { LC_ALL: "C" };

function tarWords(directory: string, file: string): readonly string[] {
  const options = [...METADATA_OPTIONS, ...STABLE_OPTIONS, "--sparse", "--blocking-factor=128"];
  const place = [`--file=${file}`, `--directory=${directory}`, "."];
  return ["tar", "--create", "--totals", "--warning=no-file-ignored", ...options, ...place];
}

/** The bytes of the directory's archive, or 0 if it is empty. tar reads no file for an archive in /dev/null. */
export async function archiveSize(directory: string, signal: AbortSignal): Promise<number> {
  if (await isEmpty(directory)) return 0;
  const tar = startProgram(tarWords(directory, "/dev/null"), { environment, signal });
  return await sizeAtEnd(tar, signal, { mayChange: true });
}

/** Writes the archive to a file. Resolves with the archive's size, or with undefined if tar was stopped at `bytesMax`. */
export async function archiveToFile(
  directory: string,
  { fd, bytesMax }: { readonly fd: number; readonly bytesMax: number },
  signal: AbortSignal,
): Promise<number | undefined> {
  const words = ["prlimit", "--core=0", `--fsize=${bytesMax}`, ...tarWords(directory, "-")];
  const tar = startProgram(words, { environment, outputFD: fd, signal });
  await tar.ended;
  if (tar.child.signalCode === "SIGXFSZ") return undefined;
  return await sizeAtEnd(tar, signal, { mayChange: false });
}

/** Writes the archive to a stream, and leaves that open, so that only a whole archive gets its end. */
export async function archiveToStream(
  directory: string,
  stream: Writable,
  { mayChange, signal }: { readonly mayChange: boolean; readonly signal: AbortSignal },
): Promise<void> {
  const tar = startProgram(tarWords(directory, "-"), { environment, signal });
  await pipeline(tar.child.stdout ?? [], stream, { end: false });
  await sizeAtEnd(tar, signal, { mayChange });
}

async function sizeAtEnd(
  tar: StreamingProgram,
  signal: AbortSignal,
  { mayChange }: { readonly mayChange: boolean },
): Promise<number> {
  const { status, stderr } = await tar.ended;
  signal.throwIfAborted();
  const [, size] = /^Total bytes written: (\d+)/m.exec(stderr) ?? [];
  if (size !== undefined && (status === 0 || (status === CHANGED && mayChange)))
    return Number(size);
  const reason = stderr.split("\n", 1)[0] || "tar was ended by a signal";
  throw status === CHANGED ? new UnavailableError(reason) : new SystemError(reason);
}

async function isEmpty(directory: string): Promise<boolean> {
  try {
    await using entries = await opendir(directory);
    return (await entries.read()) === null;
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === "ENOENT") return true;
    throw error;
  }
}
