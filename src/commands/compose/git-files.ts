/** Asks Git about a project's directories. */
import { existsSync, readdirSync } from "node:fs";
import { basename, dirname, join, posix } from "node:path";
import { SystemError } from "../../base/errors.ts";
import { CannotRunError, runProgram } from "../../base/process/program.ts";

/** The time after which Git is ended. */
const GIT_MS_MAX = 120_000;
const SUBMODULE_MODE = "160000";
/**
 * Git's settings for each call. Root may deploy another user's clone. Without its monitor, that clone's settings run no
 * program here.
 */
const SETTINGS = ["-c", "safe.directory=*", "-c", "core.fsmonitor=false"];

/** The files that Git tracks in a directory. The paths are relative to it. */
export interface Tracked {
  /** The tracked files, with those of submodules. */
  readonly files: readonly string[];
  /** The submodules that are not checked out. */
  readonly absent: readonly string[];
}

/** Asks Git for the tracked files. Undefined outside a repository, and without Git. */
export async function trackedIn(directory: string, name = "."): Promise<Tracked | undefined> {
  if (!existsSync(directory)) {
    const parent = dirname(directory);
    // The empty directory of a submodule may lie above it.
    const isEmpty = existsSync(parent) && readdirSync(parent).length === 0;
    const above = await trackedIn(parent, isEmpty ? "." : basename(directory));
    return above && { files: [], absent: above.absent.length > 0 ? ["."] : [] };
  }
  const listed = await git(
    directory,
    "--literal-pathspecs",
    "ls-files",
    "-z",
    "--stage",
    "--",
    name,
  );
  if (listed === undefined) return undefined;
  const [files, absent]: [string[], string[]] = [[], []];
  for (const line of listed.split("\0").slice(0, -1)) {
    const path = posix.join(line.slice(line.indexOf("\t") + 1), ".");
    if (!line.startsWith(SUBMODULE_MODE)) files.push(path);
    else if (!existsSync(join(directory, path, ".git"))) absent.push(path);
    else {
      const inner = await trackedIn(join(directory, path));
      files.push(...(inner?.files ?? []).map((file) => posix.join(path, file)));
      absent.push(...(inner?.absent ?? []).map((file) => posix.join(path, file)));
    }
  }
  return { files, absent };
}

/** The files in the directory that Git LFS keeps. */
export async function lfsFilesIn(directory: string): Promise<readonly string[]> {
  const listed = await git(directory, "ls-files", "-z", "--", ":(attr:filter=lfs)");
  return listed?.split("\0").slice(0, -1) ?? [];
}

/** The repository's remotes. A name has only the last two parts of its path, so SSH and HTTPS agree, and it has no password. */
export async function remotesOf(directory: string): Promise<readonly string[]> {
  const lines = (await git(directory, "remote", "--verbose"))?.split("\n") ?? [];
  const urls = lines.flatMap((line) => /^[^\t]*\t(.*) \(fetch\)/.exec(line)?.[1] ?? []);
  return [...new Set(urls.map(repositoryOf))].toSorted();
}

function repositoryOf(url: string): string {
  const path = url.replace(/^(?:\w+:\/\/[^/]*|[^/]*:)/, "").replace(/\/?(?:\.git)?\/?$/, "");
  return path.split("/").filter(Boolean).slice(-2).join("/").toLowerCase();
}

/** Runs Git, and resolves with its output. Undefined outside a repository, and without Git. */
async function git(directory: string, ...args: readonly string[]): Promise<string | undefined> {
  // A hook of Git sets GIT_DIR, which would make this directory the top of the repository.
  const { GIT_DIR: _, GIT_WORK_TREE: __, GIT_INDEX_FILE: ___, ...kept } = process.env;
  try {
    const { status, stdout, stderr } = await runProgram(
      "git",
      [...SETTINGS, "-C", directory, ...args],
      {
        environment: { ...kept, LC_ALL: "C" },
        deadlineMs: GIT_MS_MAX,
      },
    );
    if (status === 0) return stdout;
    // Git cannot enter the directory of a database that another user owns.
    if (/not a git repository|cannot change to/.test(stderr)) return undefined;
    throw new SystemError(`Git cannot read the repository of ${directory}: ${stderr.trim()}`);
  } catch (error) {
    if (error instanceof CannotRunError) return undefined;
    throw error;
  }
}
