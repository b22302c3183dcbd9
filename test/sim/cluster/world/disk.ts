/** A host's files. The disk can be full or slow, and lose its power. /run, /proc and /sys are in memory. */
import type { Random } from "../../../../src/base/random.ts";
import { FileCalls } from "../disk/file-calls.ts";
import { FileTree } from "../disk/file-tree.ts";

const IN_MEMORY = ["/run", "/proc", "/sys"];

export class Disk {
  /** Whether writes fail with ENOSPC. Files can still be removed and renamed. */
  isFull = false;
  /** The duration of an asynchronous call, and of a sync in etcd. Synchronous calls take no time. */
  delayMs = 1;
  /** Called before each change, so that a fault can come between any two of them. */
  beforeChange: ((path: string) => void) | undefined;
  readonly #random: Random;
  readonly #tree: FileTree;
  readonly #durable: FileCalls;
  #memory = emptyMemory();

  constructor(random: Random, now: () => number) {
    this.#random = random;
    this.#tree = new FileTree(now);
    this.#durable = new FileCalls(this.#tree, () => this.isFull);
  }

  /** The file system that has this path. */
  filesAt(path: string): FileCalls {
    return this.isDurable(path) ? this.#durable : this.#memory;
  }

  isDurable(path: string): boolean {
    return !IN_MEMORY.some((root) => path === root || path.startsWith(`${root}/`));
  }

  /** Loses the files in memory, and a random part of the changes that had no sync. */
  losePower(): void {
    this.#tree.losePower(this.#random);
    this.#memory = emptyMemory();
  }
}

function emptyMemory(): FileCalls {
  const files = new FileCalls(new FileTree(() => 0), () => false);
  for (const root of IN_MEMORY) files.mkdir(root);
  return files;
}
