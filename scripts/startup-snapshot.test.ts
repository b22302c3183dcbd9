import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import {
  cpSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  symlinkSync,
  utimesSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { afterEach, beforeEach, describe, it } from "node:test";

const ROOT = resolve(import.meta.dirname, "..");
const SECRET = "a value in the installer's environment";
const PROGRAM = `console.log(JSON.stringify({
  usesSnapshot: process.execArgv.some((flag) => flag.startsWith("--snapshot-blob")),
  words: process.argv.slice(2),
}));`;

describe("the startup snapshot", () => {
  let root = "";
  const path = (name: string) => join(root, name);
  beforeEach(() => {
    root = mkdtempSync(join(tmpdir(), "weft start-"));
    cpSync(join(ROOT, "bin"), path("bin"), { recursive: true });
    for (const name of ["dist/cli", "node_modules/koffi"])
      mkdirSync(path(name), { recursive: true });
    writeFileSync(path("dist/cli/main.js"), PROGRAM);
  });
  afterEach(() => rmSync(root, { recursive: true }));

  function write(): void {
    const script = 'umask 077; . packaging/host-steps.sh; write_startup_snapshot "$1"';
    const env = { ...process.env, SECRET };
    execFileSync("sh", ["-euc", script, "sh", path("node")], { cwd: ROOT, env });
  }
  const run = (...words: readonly string[]): unknown =>
    JSON.parse(execFileSync(path("bin/weft"), words, { encoding: "utf8" }));

  it("serves the commands of all users, but neither the daemon nor the keeper", () => {
    symlinkSync(process.execPath, path("node"));
    write();
    const words = ["compose", "--env-file", "a b"];
    assert.deepEqual(run(...words), { usesSnapshot: true, words });
    for (const name of ["daemon", "keeper"])
      assert.deepEqual(run(name), { usesSnapshot: false, words: [name] });
    assert.equal(statSync(path("node.snapshot")).mode & 0o777, 0o644);
    assert.ok(!readFileSync(path("node.snapshot")).includes(SECRET));
  });

  it("is ignored if it is missing, or belongs to an earlier or later Node.js", () => {
    symlinkSync(process.execPath, path("node"));
    assert.deepEqual(run(), { usesSnapshot: false, words: [] });
    writeFileSync(path("node.snapshot"), "another build's");
    for (const offsetMs of [-2000, 2000]) {
      const time = new Date(statSync(path("node")).mtimeMs + offsetMs);
      utimesSync(path("node.snapshot"), time, time);
      assert.deepEqual(run(), { usesSnapshot: false, words: [] });
    }
  });

  it("is absent after a failed attempt to write it, and the installation continues", () => {
    const halfWritten = '#!/bin/sh\necho half >"$0.snapshot.part"; exit 1\n';
    writeFileSync(path("node"), halfWritten, { mode: 0o755 });
    writeFileSync(path("node.snapshot"), "the replaced version's");
    write();
    assert.deepEqual(readdirSync(root).toSorted(), ["bin", "dist", "node", "node_modules"]);
  });
});
