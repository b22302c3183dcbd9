import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { cpSync, mkdtempSync, readdirSync, readFileSync, rmSync, symlinkSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { after, before, describe, it } from "node:test";
import { DAILY_COMMANDS } from "../src/commands/cli/daily-commands.ts";

const ROOT = resolve(import.meta.dirname, "..");
/** Shared code, and the programs. */
const NO_PARTS = /^(chunk-|main\b|daily\.js)/;
/** The library for X.509, and the part that imports it. `loadX509` loads the metadata API before them. */
const AFTER_METADATA = /^(build|http-issuer)-/;

describe("the bundle", () => {
  const root = mkdtempSync(join(tmpdir(), "weft-build-"));
  const cli = join(root, "dist/cli");
  before(() => {
    for (const name of ["node_modules", "package.json"])
      symlinkSync(join(ROOT, name), join(root, name));
    cpSync(join(ROOT, "bin"), join(root, "bin"), { recursive: true });
    execFileSync(process.execPath, [join(ROOT, "scripts/build.ts"), join(root, "dist")]);
  });
  after(() => rmSync(root, { recursive: true }));

  // Splitting can change the order in which modules run, so a part may fail only in the bundle, and only if it loads first.
  it("has parts that each load before all others", () => {
    const parts = readdirSync(cli).filter((name) => !NO_PARTS.test(name));
    assert.ok(parts.some((name) => name.startsWith("http-issuer-")));
    for (const part of parts) {
      const first = AFTER_METADATA.test(part) ? ["--import", "reflect-metadata"] : [];
      execFileSync(process.execPath, [...first, join(cli, part)], { cwd: ROOT });
    }
  });

  it("has each daily command in the file that both launchers choose for it", () => {
    const names = Object.keys(DAILY_COMMANDS);
    for (const launcher of ["bin/weft", "packaging/container/laptop-weft.sh"])
      assert.ok(readFileSync(join(ROOT, launcher), "utf8").includes(` in ${names.join(" | ")}) `));
    for (const name of names) {
      const help = execFileSync(join(root, "bin/weft"), [name, "--help"], { encoding: "utf8" });
      assert.ok(help.includes(`Usage: weft ${name}`), help);
    }
  });

  it("has daily commands that need no native library, which a laptop lacks", () => {
    assert.ok(!readFileSync(join(cli, "daily.js"), "utf8").includes('"koffi"'));
  });
});
