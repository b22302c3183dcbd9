/** Compares the paths of mounts without a look at the disk. */
import { posix } from "node:path";

/**
 * Cleans a mount's path as Docker does, without a look at the disk. `/var/run` is a link to `/run` on every system with
 * systemd.
 */
export function canonicalHostPath(path: string): string {
  return posix.resolve("/", path).replace(/^\/var\/run(?=\/|$)/, "/run");
}

export function isAtOrBelow(path: string, directory: string): boolean {
  return posix.relative(directory, path).split("/")[0] !== "..";
}

/** Whether two canonical paths have files in common. */
export function overlaps(a: string, b: string): boolean {
  return isAtOrBelow(a, b) || isAtOrBelow(b, a);
}
