/** The free disk space of a cluster's only manager. etcd needs more, and has a watch of its own. */
import { statfsSync } from "node:fs";

/** SQLite's log grows to some megabytes between two checkpoints. */
const FREE_MB_MIN = 16;

/** The problem and its fix. Empty while there is enough space. */
export function sqliteDiskProblem(directory: string): string {
  const freeMB = freeMBOf(directory);
  if (freeMB >= FREE_MB_MIN) return "";
  return (
    `the disk of this manager has ${freeMB} MB left, and changes fail when it is full: ` +
    `make room on the file system of ${directory}`
  );
}

function freeMBOf(directory: string): number {
  try {
    const { bavail, bsize } = statfsSync(directory);
    return Math.floor((bavail * bsize) / 1024 ** 2);
  } catch {
    // The store reports a missing or failing disk itself.
    return Number.POSITIVE_INFINITY;
  }
}
