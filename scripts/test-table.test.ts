import assert from "node:assert/strict";
import { existsSync, globSync } from "node:fs";
import { test } from "node:test";
import { CI_SUITES, RELEASE_CHECK, SEARCHES } from "../test/runs/table.ts";

const ofSearches = SEARCHES.map(async ({ cases, argv }) => (await cases()).flatMap(argv));
/** The words of all commands that the two runners can start. */
const words = [...RELEASE_CHECK.map(({ argv }) => argv), ...(await Promise.all(ofSearches))].flat();

test("each test file and each driver belongs to CI, the release check or the search", () => {
  const run = new Set([
    ...globSync(Object.values(CI_SUITES).map(({ pattern }) => pattern)),
    ...words,
  ]);
  const files = globSync(["**/*.test.*", "test/{*,sim/*}/main.ts"], {
    exclude: (path) => /^(node_modules|dist)$/.test(path),
  });
  assert.deepEqual(
    files.filter((file) => !run.has(file)),
    ["test/runs/main.ts"],
  );
});

test("the table names no file that is gone", () => {
  assert.deepEqual(
    words.filter((word) => word.includes("/") && !existsSync(word)),
    [],
  );
});
