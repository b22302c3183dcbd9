/** Runs several test files in one process. Each file is a suite, so its hooks apply only to its own tests. */
import { describe } from "node:test";
import { pathToFileURL } from "node:url";

export function describeFiles(files: readonly string[]): void {
  let loaded: Promise<unknown> = Promise.resolve();
  for (const file of files) {
    describe(file, async () => {
      // Files that load at the same time would get each other's tests.
      const own = loaded.then(() => import(pathToFileURL(file).href));
      loaded = own.catch(() => {});
      await own;
      // By now this is the last file's promise. Loading blocks the process, so no test runs meanwhile.
      await loaded;
    });
  }
}
