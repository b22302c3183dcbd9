import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { type TestContext, test } from "node:test";
import { setImmediate } from "node:timers/promises";
import { FakeClock } from "../../base/testing/fake-clock.ts";
import { isNamespace, whenNamespace } from "./namespace-file.ts";

const OPTIONS = { skip: process.getuid?.() !== 0 && "needs root", timeout: 120_000 };

function watched(context: TestContext, name: string) {
  const directory = mkdtempSync(join(tmpdir(), "weft-namespace-"));
  const path = join(directory, name);
  const clock = new FakeClock();
  const onMounted = context.mock.fn();
  const wait = whenNamespace(clock, path, onMounted);
  context.after(() => {
    wait.cancel();
    if (isNamespace(path)) execFileSync("umount", [path]);
    rmSync(directory, { recursive: true });
  });
  const mount = () => execFileSync("unshare", [`--net=${path}`, "true"]);
  return { path, clock, wait, mount, calls: () => onMounted.mock.callCount() };
}

test(
  "no timer runs before a namespace's file exists, and the mount is reported once",
  OPTIONS,
  async (context) => {
    const { path, clock, mount, calls } = watched(context, "box");
    assert.equal(clock.pending().length, 0);
    writeFileSync(path, "");
    while (clock.pending().length === 0 && !context.signal.aborted) await setImmediate();
    clock.advance(100);
    assert.equal(calls(), 0, "an empty file is no namespace");
    mount();
    clock.advance(100);
    assert.deepEqual([calls(), clock.pending().length], [1, 0]);
  },
);

test(
  "the first namespace after a boot is found, although its directory is new",
  OPTIONS,
  (context) => {
    const { path, clock, mount, calls } = watched(context, "netns/box");
    clock.advance(100);
    mkdirSync(dirname(path));
    writeFileSync(path, "");
    mount();
    clock.advance(100);
    assert.equal(calls(), 1);
  },
);

test("a cancelled wait leaves no timer", (context) => {
  const { clock, wait } = watched(context, "netns/box");
  wait.cancel();
  assert.equal(clock.pending().length, 0);
});
