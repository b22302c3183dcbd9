/** Runs several test files in one process. Each file is a suite, so its hooks apply only to its own tests. */
import { AsyncResource } from "node:async_hooks";
import { describe } from "node:test";
import { pathToFileURL } from "node:url";

export function describeFiles(files: readonly string[]): void {
  let loaded: Promise<unknown> = Promise.resolve();
  for (const file of files) {
    describe(file, async () => {
      // A test joins the suite in whose context its file loads. A callback of `then` would have the previous file's context.
      const load = AsyncResource.bind(() => import(pathToFileURL(file).href));
      // Files that load at the same time would get each other's tests.
      const own = loaded.then(load);
      loaded = own.catch(() => {});
      await own;
      // By now this is the last file's promise. Loading blocks the process, so no test runs meanwhile.
      await loaded;
    });
  }
}
