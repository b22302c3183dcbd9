import assert from "node:assert/strict";
import { mkdirSync, mkdtempDisposableSync, readFileSync, statSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { type TestContext, test } from "node:test";
import { type Clock, systemClock } from "../../base/clock.ts";
import { messageOf } from "../../base/errors.ts";
import { archiveState } from "./state-archive.ts";

const WITHOUT_PAUSES: Clock = {
  ...systemClock,
  timer: (name, _delayMs, callback) => systemClock.timer(name, 0, callback),
};

/** Archives with a `tar` that adds a line to the archive in each run. Its first runs fail with this status. */
async function archiveWith(context: TestContext, failures: number, status: number) {
  using root = mkdtempDisposableSync(join(tmpdir(), "weft-import-"));
  mkdirSync(join(root.path, "swarm"));
  const tar = `#!/bin/sh
    echo >> "$4"
    [ $(wc -l < "$4") -gt ${failures} ] && exit 0
    echo "tar: the cause" >&2
    exit ${status}`;
  writeFileSync(join(root.path, "tar"), tar, { mode: 0o755 });
  const PATH = `${root.path}:${process.env["PATH"]}`;
  context.mock.property(process, "env", { ...process.env, PATH });
  const backupFile = join(root.path, "old-swarm.tar");
  const init = { backupFile, clock: WITHOUT_PAUSES, signal: context.signal };
  const error = await archiveState(root.path, init).catch(messageOf);
  const runs = readFileSync(backupFile).length;
  return { error, runs, mode: statSync(backupFile).mode & 0o777 };
}

test("an archive is repeated if the old Swarm wrote meanwhile", async (context) => {
  assert.deepEqual(await archiveWith(context, 2, 1), { error: undefined, runs: 3, mode: 0o600 });
});

test("a Swarm that never stops writing keeps its host, and the error has the fix", async (context) => {
  const { error, runs } = await archiveWith(context, 99, 1);
  assert.equal(runs, 30);
  assert.match(error ?? "", /this host stays: tar: the cause\. Repeat the command when no task/);
});

test("another error of tar ends the move at once", async (context) => {
  const { error, runs } = await archiveWith(context, 1, 2);
  assert.equal(runs, 1);
  assert.match(error ?? "", /this host stays: tar: the cause$/);
});
