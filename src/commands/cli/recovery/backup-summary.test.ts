import assert from "node:assert/strict";
import { test } from "node:test";
import { restoreWarning } from "./backup-summary.ts";

test("the warning of a restore has the backup's age, and what is undone", () => {
  const after = (minutes: number) =>
    restoreWarning({ madeAt: 0, isLocked: false }, minutes * 60_000);
  assert.match(after(-0.2), /is 0 minutes old/);
  assert.match(after(1), /is 1 minute old/);
  assert.match(after(47.9 * 60), /is 47 hours old/);
  assert.match(after(400 * 24 * 60), /is 400 days old.*undone:\n {2}newer services are removed/);
  assert.match(after(-60), /age is unknown, because this host's clock is behind/);
});

test("the warning names the access that a restore reopens, and the commands that close it", () => {
  const warning = (isLocked: boolean) => restoreWarning({ madeAt: 0, isLocked }, 0);
  assert.match(warning(false), /tokens .* are valid again, and removed nodes are members again/);
  assert.match(warning(false), /--rotate worker\n.*--rotate manager\n +docker node rm --force/);
  assert.doesNotMatch(warning(false), /unlock-key/);
  assert.match(warning(true), /docker swarm unlock-key --rotate/);
});
