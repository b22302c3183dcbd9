import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { once } from "node:events";
import { mkdirSync, mkdtempSync, realpathSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import fs, { stat, writeFile } from "node:fs/promises";
import { syncBuiltinESMExports } from "node:module";
import { createServer } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { type TestContext, test } from "node:test";
import { setImmediate } from "node:timers/promises";
import { systemClock } from "../../../base/clock.ts";
import { pacedClock } from "../../../base/testing/paced-clock.ts";
import { DirectoryLooks, mountTableOf } from "./directory-looks.ts";

/** Each mount is "ID PARENT PATH TYPE". */
function mountinfo(...mounts: string[]): string {
  const lines = ["1 0 / ext4", ...mounts].map((mount) => {
    const [id, parent, path, type] = mount.split(" ");
    return `${id} ${parent} 0:1 / ${path} rw shared:1 - ${type} source rw\n`;
  });
  return lines.join("");
}

function makeRoot(t: TestContext): string {
  const root = realpathSync(mkdtempSync(join(tmpdir(), "weft-looks-")));
  t.after(() => rmSync(root, { recursive: true }));
  return root;
}

test("a mount hides the earlier ones at and below its mount point", () => {
  const table = mountTableOf(
    mountinfo(
      "2 1 /a autofs",
      "3 2 /a nfs4",
      "4 1 /b/old nfs",
      "5 1 /b xfs",
      "6 5 /b/my\\040share cifs",
    ),
  );
  assert.deepEqual(Object.fromEntries(table), {
    "/": "ext4",
    "/a": "nfs4",
    "/b": "xfs",
    "/b/my share": "cifs",
  });
});

test("a look tells files from none, and shared storage from a disk", async (t) => {
  const root = makeRoot(t);
  for (const name of [
    "empty",
    "new/lost+found",
    "full/sub",
    "made/pgdata/base",
    "merged",
    "ntfs",
    "ram",
    "nfs/disk/sub",
  ])
    mkdirSync(join(root, name), { recursive: true });
  for (const name of ["file", "full/sub/rows"]) writeFileSync(join(root, name), "");
  symlinkSync(join(root, "nfs/deep"), join(root, "link"));
  symlinkSync("empty/../full", join(root, "relative"));
  const server = createServer().listen(join(root, "made/app.sock"));
  t.after(() => server.close());
  await once(server, "listening");
  symlinkSync("loop", join(root, "loop"));
  const types = {
    nfs: "nfs4",
    gluster: "fuse.glusterfs",
    ntfs: "fuseblk",
    merged: "fuse.mergerfs",
    ram: "tmpfs",
    auto: "autofs",
  };
  const mounts = Object.entries(types).map(
    ([name, type], at) => `${at + 2} 1 ${root}/${name} ${type}`,
  );
  writeFileSync(join(root, "mountinfo"), mountinfo(...mounts, `9 2 ${root}/nfs/disk ext4`));
  const expected = {
    empty: "disk false",
    new: "disk false",
    full: "disk true",
    relative: "disk true",
    made: "disk false",
    ntfs: "disk false",
    merged: "disk false",
    ram: "memory false",
    "none/below": "absent undefined",
    // These paths do not exist, so a call there would have found them absent.
    "gluster/wiki": "shared undefined",
    link: "shared undefined",
    // The way to this disk leads through the shared file system.
    "nfs/disk": undefined,
    auto: undefined,
    file: "file undefined",
    loop: undefined,
  };
  const names = Object.keys(expected);
  const looks = new DirectoryLooks(systemClock, join(root, "mountinfo"));
  const found = await looks.at(names.map((name) => join(root, name)));
  const texts = found.map((each) => each && `${each.storage} ${each.hasFiles}`);
  assert.deepEqual(Object.fromEntries(names.map((name, at) => [name, texts[at]])), expected);
});

test("a call that hangs gives a late look, and leaves the other threads free", async (t) => {
  const root = makeRoot(t);
  const pipe = join(root, "mountinfo");
  execFileSync("mkfifo", [pipe]);
  const looks = new DirectoryLooks(systemClock, pipe);
  const found = await Promise.all(Array.from({ length: 200 }, () => looks.at([root])));
  assert.deepEqual(new Set(found.flat().map((each) => each?.storage)), new Set(["late"]));
  assert.ok((await stat(root)).isDirectory());
  await writeFile(pipe, mountinfo());
});

test("a disk that hangs leaves the looks into other disks alone", async (t) => {
  const root = makeRoot(t);
  for (const name of ["slow", "well"]) mkdirSync(join(root, name));
  writeFileSync(join(root, "mountinfo"), mountinfo(`2 1 ${root}/slow ext4`));
  const [{ lstat }, answer] = [fs, Promise.withResolvers<void>()];
  t.mock.method(fs, "lstat", async (...args: Parameters<typeof lstat>) => {
    const stats = await lstat(...args);
    if (String(args[0]).endsWith("/slow")) await answer.promise;
    return stats;
  });
  syncBuiltinESMExports();
  t.after(() => {
    t.mock.restoreAll();
    syncBuiltinESMExports();
  });
  const looks = new DirectoryLooks(pacedClock, join(root, "mountinfo"));
  const storages = async () =>
    (await looks.at([join(root, "slow"), join(root, "well")])).map((each) => each?.storage);
  assert.deepEqual(await storages(), ["late", "disk"]);
  assert.deepEqual(await storages(), ["late", "disk"]);
  answer.resolve();
  await setImmediate();
  assert.deepEqual(await storages(), ["disk", "disk"]);
});
