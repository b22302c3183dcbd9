/** Counts the open files of reserved ports and proxied clients, so that the keeper's other jobs always have some. */
import { readFileSync } from "node:fs";

/** Files that stay free for the Engine's calls, the sockets of containers' names, and programs that the keeper runs. */
const KEPT_MAX = 4_096;
const KEPT_SHARE = 4;

export class OpenFiles {
  #left: number;

  /** `limit`: the number of files that this process may open. */
  constructor(limit: number = readLimit()) {
    this.#left = limit - Math.min(KEPT_MAX, Math.ceil(limit / KEPT_SHARE));
  }

  /** Whether so many more files may be opened. */
  allow(count: number): boolean {
    return this.#left >= count;
  }

  opened(count: number): void {
    this.#left -= count;
  }

  closed(count: number): void {
    this.#left += count;
  }
}

/** Node.js raises the soft limit to the hard one when it starts. */
function readLimit(): number {
  const soft = /^Max open files +(\d+)/m.exec(readFileSync("/proc/self/limits", "utf8"))?.[1];
  return Number(soft ?? Infinity);
}
