/** The search for the faults takes too long for CI. This shows at once when a change of the sources breaks a patch. */
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { globSync } from "node:fs";
import { basename, join } from "node:path";
import { test } from "node:test";

const ROOT = join(import.meta.dirname, "../../../..");

for (const patch of globSync(join(import.meta.dirname, "*.patch"))) {
  test(`${basename(patch)} applies to the sources`, () => {
    const git = spawnSync("git", ["apply", "--check", patch], { cwd: ROOT, encoding: "utf8" });
    assert.equal(git.status, 0, git.stderr);
  });
}
