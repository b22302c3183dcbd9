/** Loaded before each test file. A file that leaves something open ends anyway, and fails. */
import { after, type TestContext } from "node:test";

/** Time for closing after the last test. */
const CLOSING_MS = 10_000;

function endSoon(): void {
  setTimeout(() => {
    const left = process.getActiveResourcesInfo().join(" ");
    process.stderr.write(`its tests are over, and something is still open: ${left}\n`);
    process.exit(1);
  }, CLOSING_MS).unref();
}

// A hook that is added now runs after the file's own ones, which may take long to remove a lab.
after((context) => (context as TestContext).after(endSoon));
