/** Runs test/run.ts on a small project, whose test files are all in one module. */
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { mkdirSync, mkdtempDisposableSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";

const TEST = join(import.meta.dirname, "../test");
const PASSES = 'test("passes", () => {});';

function runProject(files: Readonly<Record<string, string>>, ...args: readonly string[]) {
  using project = mkdtempDisposableSync(join(tmpdir(), "weft-runner-"));
  const cwd = project.path;
  for (const folder of ["src/base", "test"]) mkdirSync(join(cwd, folder), { recursive: true });
  symlinkSync(join(TEST, "support"), join(cwd, "test/support"));
  for (const [name, text] of Object.entries(files)) {
    const imports = 'import { after, before, beforeEach, test } from "node:test";';
    writeFileSync(join(cwd, `src/base/${name}.test.ts`), `${imports}\n${text}`);
  }
  const argv = [join(TEST, "run.ts"), ...args];
  const { status, stdout } = spawnSync(process.execPath, argv, { cwd, env: {}, encoding: "utf8" });
  return { status, passed: Number(/^ℹ pass (\d+)/m.exec(stdout)?.[1]) };
}

test("a file's hooks break only its own tests", () => {
  const files = {
    a: PASSES,
    b: `before(() => { throw new Error(); }); ${PASSES}`,
    c: `await new Promise(setImmediate); beforeEach(() => { throw new Error(); }); ${PASSES}`,
    d: PASSES,
  };
  assert.deepEqual(runProject(files, "unit"), { status: 1, passed: 2 });
});

test("a file that cannot load fails the run, and the other files still run", () => {
  const files = { a: "throw new Error();", b: PASSES };
  assert.deepEqual(runProject(files, "unit"), { status: 1, passed: 1 });
});

test("a hook that fails after the last test fails the run", () => {
  const files = { a: `after(() => { throw new Error(); }); ${PASSES}` };
  assert.deepEqual(runProject(files, "unit"), { status: 1, passed: 1 });
});

test("a suite and all others together run each test once", () => {
  const files = { a: PASSES + PASSES, "a.root": PASSES };
  assert.deepEqual(runProject(files, "unit"), { status: 0, passed: 2 });
  assert.deepEqual(runProject(files, "--except", "unit"), { status: 0, passed: 1 });
});
