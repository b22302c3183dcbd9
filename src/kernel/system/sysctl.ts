/** Kernel settings, named by their path below /proc/sys. */

import { closeSync, openSync, readFileSync, writeFile } from "node:fs";
import { promisify } from "node:util";
import { SystemError } from "../../base/errors.ts";
import { inNetworkNamespace } from "./netns.ts";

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

/** `namespace`: the file of another network namespace. */
export async function writeSysctl(path: string, value: string, namespace?: string): Promise<void> {
  try {
    const fd = inNetworkNamespace(namespace, () => openSync(`${SYSCTL_ROOT}/${path}`, "w"));
    // The kernel may wait for locks, so it writes outside the event loop.
    await promisify(writeFile)(fd, value).finally(() => closeSync(fd));
  } catch (cause) {
    throw new SystemError(`cannot set ${path.replaceAll("/", ".")} to ${value}`, { cause });
  }
}
