/** Kernel settings, named by their path below /proc/sys. */
import { readFileSync } from "node:fs";
import { writeFile } from "node:fs/promises";
import { SystemError } from "../../base/errors.ts";

export const SYSCTL_ROOT = "/proc/sys";

/** Undefined if the setting does not exist. Synchronous, because the thread pool would take ten times as long. */
export function readSysctl(path: string): string | undefined {
  try {
    return readFileSync(`${SYSCTL_ROOT}/${path}`, "utf8").trim();
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === "ENOENT") return undefined;
    throw error;
  }
}

/** The values of those settings that exist. */
export function readSysctls(paths: Iterable<string>): Map<string, string> {
  const read = [...paths].map((path) => [path, readSysctl(path)] as const);
  return new Map(read.filter((one): one is [string, string] => one[1] !== undefined));
}

export async function writeSysctl(path: string, value: string): Promise<void> {
  try {
    await writeFile(`${SYSCTL_ROOT}/${path}`, value);
  } catch (cause) {
    throw new SystemError(`cannot set ${path.replaceAll("/", ".")} to ${value}`, { cause });
  }
}
