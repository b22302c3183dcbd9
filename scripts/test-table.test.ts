import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { existsSync, globSync } from "node:fs";
import { test } from "node:test";
import { checkReplay } from "../test/runs/replay-line.ts";
import { CI_SUITES, RELEASE_CHECK, SEARCHES } from "../test/runs/table.ts";

const searches = await Promise.all(
  SEARCHES.map(async (each) => ({ ...each, cases: await each.cases() })),
);
const ofSearches = searches.flatMap(({ cases, argv }) => cases.map(argv));
/** The words of all commands that the two runners can start. */
const words = [...RELEASE_CHECK.map(({ argv }) => argv), ...ofSearches].flat();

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

test("a replay accepts each case of a search, and none without its words", () => {
  for (const { name, usage, cases } of searches) {
    for (const each of cases) {
      checkReplay(name, usage, each);
      if (each.length > 0) assert.throws(() => checkReplay(name, usage, []), /usage/);
    }
  }
});

test("a replay with a wrong word prints its usage", () => {
  const argv = ["test/runs/main.ts", "replay", "seeds", "l7"];
  const { status, stderr } = spawnSync(process.execPath, argv, { encoding: "utf8" });
  assert.deepEqual(
    [status, stderr],
    [2, "usage, with the quotes: make search REPLAY='seeds SEED'\n"],
  );
});
