import { renameSync, writeFileSync } from "node:fs";

/** Replaces a file that only root can read. It is of no use after a boot, so there is nothing to flush. */
export function write(path: string, text: string): void {
  writeFileSync(`${path}.new`, text, { mode: 0o600 });
  renameSync(`${path}.new`, path);
}
