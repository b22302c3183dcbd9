/** Weft from npm's archive, away from the checkout and without a registry. */
import assert from "node:assert/strict";
import { mkdirSync, mkdtempDisposableSync, readFileSync, symlinkSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { REPOSITORY } from "../../../src/lab/directories.ts";
import { run, runOk } from "../../../src/lab/process.ts";

const { version } = JSON.parse(readFileSync(join(REPOSITORY, "package.json"), "utf8")) as {
  readonly version: string;
};

test("Weft runs from npm's archive, and from the sources that npm takes from a git address", async () => {
  using work = mkdtempDisposableSync(join(tmpdir(), "weft-archive-"));
  // --ignore-scripts leaves the sources in the archive, as an installation from a git address does.
  for (const flags of [[], ["--ignore-scripts"]]) {
    const directory = join(work.path, `npm${flags.length}/node_modules/weft`);
    mkdirSync(directory, { recursive: true });
    await runOk(["npm", "pack", REPOSITORY, "--pack-destination", work.path, ...flags]);
    const archive = join(work.path, `weft-${version}.tgz`);
    await runOk(["tar", "-xzf", archive, "-C", directory, "--strip-components=1"]);
    symlinkSync(join(REPOSITORY, "node_modules"), join(directory, "node_modules"));
    const weft = ["env", "-i", join(directory, "bin/weft")];
    const { stdout, stderr } = await run([...weft, "version"]);
    assert.match(stdout, new RegExp(`^Weft ${version}`), stderr);
    const help = await run([...weft, "help", "doctor"]);
    assert.match(help.stdout, /^Usage: weft doctor/m, help.stderr);
  }
});
