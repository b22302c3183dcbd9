/** Runs test/run.ts on a small project, whose test files are all in one module. */
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { mkdirSync, mkdtempDisposableSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";

const TEST = join(import.meta.dirname, "../test");
const PASSES = 'test("passes", () => {});';

type Files = Readonly<Record<string, string>>;

function runProject(files: Files, ...args: readonly string[]) {
  return runNode(files, [join(TEST, "run.ts"), ...args]);
}

function runNode(files: Files, argv: readonly string[], env = {}) {
  const { status, stdout } = outputOf(files, argv, env);
  return { status, passed: Number(/^ℹ pass (\d+)/m.exec(stdout)?.[1]) };
}

function outputOf(files: Files, argv: readonly string[], env = {}) {
  using project = mkdtempDisposableSync(join(tmpdir(), "weft-runner-"));
  const cwd = project.path;
  for (const folder of ["src/base", "test"]) mkdirSync(join(cwd, folder), { recursive: true });
  symlinkSync(join(TEST, "support"), join(cwd, "test/support"));
  for (const [name, text] of Object.entries(files)) {
    const imports = 'import { after, before, beforeEach, test } from "node:test";';
    writeFileSync(join(cwd, `src/base/${name}.test.ts`), `${imports}\n${text}`);
  }
  return spawnSync(process.execPath, argv, { cwd, env, encoding: "utf8" });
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

test("a failure prints the end of the daemons' logs, and the summary keeps the causes", () => {
  const files = {
    "a.root": `import fs from "node:fs";
      test("fails", () => {
        const logs = process.env.WEFT_LAB_LOGS;
        fs.mkdirSync(logs, { recursive: true });
        const lines = (text, count) => (text + "\\n").repeat(count);
        const log = lines("early", 1) + lines("usual", 99) + lines("level=warn full disk", 1) + lines("late", 9);
        fs.writeFileSync(logs + "/lab.n1.daemon.log", log);
        throw new Error("the command " + "word ".repeat(999) + "its cause");
      });`,
    "b.root": 'throw new Error("the crash");',
  };
  const { stdout } = outputOf(files, [join(TEST, "run.ts"), "root"]);
  const [output = "", summary = ""] = stdout.split(/^suite +tests/m);
  assert.match(output, /the load is \d.*\nlab.n1.daemon.log:\n( +usual\n)+.*full disk\n +late/);
  assert.match(summary, /the command .* … .* its cause\n.*the load is.*\n.*n1.*\n.*full disk\n/);
  assert.match(summary, /Error: the crash/);
});

test("the summary names the source files of failed units", () => {
  const files = { a: PASSES, b: 'test("fails", () => { throw 1; });', c: "throw 1;", d: PASSES };
  const { stdout } = outputOf(files, [join(TEST, "run.ts"), "unit"]);
  assert.match(stdout, /^FAILED in unit: src.base.b.test.ts, src.base.c.test.ts$/m);
});

test("the summary names the source file and the error of a promise that nobody awaits", () => {
  const late = 'test("late", () => void Promise.reject(new Error("unawaited")));';
  const { stdout } = outputOf({ a: PASSES, b: late, c: PASSES }, [join(TEST, "run.ts"), "unit"]);
  assert.match(stdout, /^FAILED in unit: src.base.b.test.ts\n.*"late".*Error: unawaited/m);
});

test("the summary names the folder of units whose process ends", () => {
  const files = { a: PASSES, b: 'test("exits", () => process.exit(3));' };
  const { stdout } = outputOf(files, [join(TEST, "run.ts"), "unit"]);
  assert.match(stdout, /^FAILED in unit: a test file in src.base.\n +a test file in src.base.: /m);
});

test("a missing file is named", () => {
  for (const name of ["src/lost.test.ts", "constructor"]) {
    const { status, stderr } = outputOf({}, [join(TEST, "run.ts"), name]);
    assert.equal(status, 2);
    assert.ok(stderr.startsWith(`${name} is no suite, and no such file exists in /`), stderr);
  }
});

test("the summary has the errors within an error", () => {
  const files = {
    "a.root": `test("nested", () => { throw new Error("outer", { cause: new Error("inner") }); });
      test("several", () => Promise.any([Promise.reject(new Error("one")), Promise.reject("two")]));
      test("disposal", () => {
        using lab = { [Symbol.dispose]() { throw new Error("in the clean-up"); } };
        throw new Error("in the test");
      });
      test("repeated", () => { throw new Error("it failed: why", { cause: new Error("why") }); });`,
  };
  const { stdout } = outputOf(files, [join(TEST, "run.ts"), "root"]);
  const [, summary = ""] = stdout.split(/^suite +tests/m);
  assert.match(summary, /nested: outer; inner\n/);
  assert.match(summary, /several: .*; one; two\n/);
  assert.match(summary, /disposal: .*; in the test; in the clean-up\n/);
  assert.match(summary, /repeated: it failed: why\n/);
});

test("a strict run fails on a skip, unless its reason is listed", () => {
  const statusAfter = (call: string, reason: string, option = "skip") => {
    const files = { a: `${PASSES} ${call}("skips", { ${option}: "${reason}" }, () => {});` };
    return runNode(files, [join(TEST, "run.ts"), "unit"], { WEFT_STRICT_SKIPS: "1" }).status;
  };
  assert.equal(statusAfter("test", "the download failed"), 1);
  assert.equal(statusAfter("test.describe", "the download failed"), 1);
  assert.equal(statusAfter("test", ""), 1);
  assert.equal(statusAfter("test", "later", "todo"), 1);
  assert.equal(statusAfter("test", "this kernel has no SCTP"), 0);
});
