/**
 * The file `<data-dir>/store/restored`. It exists from a restore or a repair until the manager has led. The store may then
 * be older than the nodes' disks, so databases wait for all nodes' reports. A file also works for a locked store.
 */
import { join } from "node:path";
import { readIfPresent, removeFile, writeFileAtomic } from "../../base/disk/files.ts";

export class RestoredMark {
  readonly #path: string;

  constructor(storeDir: string) {
    this.#path = join(storeDir, "restored");
  }

  get isSet(): boolean {
    return readIfPresent(this.#path) !== undefined;
  }

  set(): void {
    writeFileAtomic(this.#path, "");
  }

  clear(): void {
    if (this.isSet) removeFile(this.#path);
  }
}
