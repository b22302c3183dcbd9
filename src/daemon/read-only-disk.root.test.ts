import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { mkdirSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { silentLogger } from "../base/logger.ts";
import { pacedClock } from "../base/testing/paced-clock.ts";
import { openStore } from "../manager/store/open-store.ts";

const MAIN = new URL("../commands/cli/main.ts", import.meta.url).pathname;
const STORE = new URL("../manager/store/open-store.ts", import.meta.url).href;
const LOCK = new URL("../base/disk/lock.ts", import.meta.url).href;
const STATE = new URL("./life/saved-state.ts", import.meta.url).href;

/** Runs Node.js with a read-only view of the directory. */
function withReadOnly(directory: string, args: readonly string[]) {
  const mount = 'mount --bind "$0" "$0" && mount -o remount,bind,ro "$0" && exec "$@"';
  const node = [process.execPath, "--disable-warning=ExperimentalWarning", ...args];
  const unshare = ["--map-root-user", "--mount", "sh", "-c", mount, directory, ...node];
  return spawnSync("unshare", unshare, { encoding: "utf8" });
}

const probe = withReadOnly(tmpdir(), ["-e", ""]);
const skip = probe.status === 0 ? false : `no mount namespace: ${probe.stderr}`;

test("each write at the start of a daemon on a read-only disk names the cause and the fix", {
  skip,
}, async (t) => {
  const dataDir = mkdtempSync(join(tmpdir(), "weft-read-only-"));
  t.after(() => rmSync(dataDir, { recursive: true }));
  await (await openStore({ dataDir, clock: pacedClock, log: silentLogger })).close();
  const empty = join(dataDir, "empty");
  mkdirSync(empty);
  const script = `
    import { openStore } from ${JSON.stringify(STORE)};
    import { lockFile } from ${JSON.stringify(LOCK)};
    import { SavedStateFile } from ${JSON.stringify(STATE)};
    const [dataDir, empty] = process.argv.slice(1);
    const log = { child: () => log };
    const attempts = [
      () => openStore({ dataDir, clock: {}, log }),
      () => openStore({ dataDir: empty, clock: {}, log }),
      () => lockFile(dataDir + "/daemon.lock", ""),
      () => lockFile(empty + "/daemon.lock", ""),
      () => new SavedStateFile(empty).write({}),
    ];
    for (const attempt of attempts) {
      try { await attempt(); console.log("no error"); } catch (error) { console.log(error.message); }
    }`;
  const { stdout, stderr } = withReadOnly(dataDir, [
    "--input-type=module",
    "-e",
    script,
    dataDir,
    empty,
  ]);
  const messages = stdout.trimEnd().split("\n");
  assert.equal(messages.length, 5, stderr);
  for (const message of messages) {
    assert.match(message, /^cannot write \/.*: the file system is read-only, .*'dmesg'/);
  }
  const daemon = withReadOnly(dataDir, [MAIN, "daemon", "--data-dir", join(empty, "weft")]);
  assert.match(daemon.stderr, /^weft daemon: cannot write .*read-only, .*'dmesg'/m);
});
