import assert from "node:assert/strict";
import { join } from "node:path";
import { test as realTest } from "node:test";
import {
  readIfPresent,
  removeFile,
  replaceFile,
  writeFileAtomic,
} from "../../../../src/base/disk/files.ts";
import { withDirectory } from "../../../../src/manager/etcd/testing/with-etcd.ts";
import { test } from "../etcd/simulated.ts";
import { proxyOf } from "../platform/install.ts";
import { currentProcess } from "../world/process.ts";

/** The modules as the product gets them: simulated within a simulated process, and real elsewhere. */
const fs = proxyOf("node:fs") as unknown as typeof import("node:fs");
const { readFile, rename, rm } = proxyOf("node:fs/promises") as unknown as typeof fs.promises;
const { DatabaseSync } = proxyOf("node:sqlite") as unknown as typeof import("node:sqlite");

const TRIES = 60;
const LOCK = "PRAGMA locking_mode = EXCLUSIVE; BEGIN IMMEDIATE; COMMIT";
const PATH = "/file";

const CONTRACT: Readonly<Record<string, (at: (path: string) => string) => unknown>> = {
  async "a replaced file has its last content and mode"(at) {
    writeFileAtomic(at("a"), "one", 0o644);
    writeFileAtomic(at("a"), "two");
    await replaceFile(at("d/e/b"), "three");
    assert.deepEqual(
      [readIfPresent(at("a")), await readFile(at("d/e/b"), "utf8")],
      ["two", "three"],
    );
    const modes = ["a", "d", "d/e/b"].map((path) => fs.statSync(at(path)).mode & 0o777);
    assert.deepEqual(modes, [0o600, 0o700, 0o600]);
    assert.deepEqual(fs.readdirSync(at("")), ["a", "d"]);
    removeFile(at("a"));
    assert.equal(readIfPresent(at("a")), undefined);
  },

  async "a directory is renamed and removed with its files"(at) {
    fs.mkdirSync(at("d/e"), { recursive: true });
    fs.writeFileSync(at("d/e/a"), "one");
    fs.copyFileSync(at("d/e/a"), at("d/b"));
    await rename(at("d"), at("f"));
    assert.deepEqual(fs.readFileSync(at("f/b")), Buffer.from("one"));
    assert.equal(fs.statSync(at("f/e/a")).size, 3);
    await rm(at("f"), { recursive: true });
    assert.deepEqual(fs.readdirSync(at("")), []);
  },

  "wrong paths have the system's errors"(at) {
    fs.mkdirSync(at("d"));
    fs.mkdirSync(at("e"));
    fs.writeFileSync(at("d/a"), "one");
    const calls: readonly (readonly [string, () => unknown])[] = [
      ["ENOENT", () => fs.readFileSync(at("missing"))],
      ["ENOENT", () => fs.writeFileSync(at("missing/a"), "")],
      ["ENOENT", () => fs.renameSync(at("d/a"), at("missing/a"))],
      ["ENOENT", () => fs.rmSync(at("missing"))],
      ["EEXIST", () => fs.mkdirSync(at("d"))],
      ["EISDIR", () => fs.readFileSync(at("d"))],
      ["EISDIR", () => fs.renameSync(at("d/a"), at("e"))],
      ["ENOTDIR", () => fs.readdirSync(at("d/a"))],
      ["ENOTEMPTY", () => fs.renameSync(at("e"), at("d"))],
      ["ERR_FS_EISDIR", () => fs.rmSync(at("d"))],
    ];
    for (const [code, call] of calls) assert.throws(call, { code }, String(call));
    assert.deepEqual(fs.readdirSync(at("d")), ["a"]);
  },

  "a database keeps its commits, has one user, and ends with its file"(at) {
    const first = new DatabaseSync(at("db"));
    first.exec(`${LOCK}; CREATE TABLE t (v); INSERT INTO t VALUES (1)`);
    assert.throws(() => new DatabaseSync(at("db")).exec(LOCK), { errcode: 5 });
    first.exec("BEGIN; INSERT INTO t VALUES (2)");
    first.close();
    const second = new DatabaseSync(at("db"));
    assert.equal(second.prepare("SELECT sum(v) AS sum FROM t").get()?.["sum"], 1);
    second.close();
    fs.rmSync(at("db"));
    const third = new DatabaseSync(at("db"));
    assert.throws(() => third.exec("SELECT v FROM t"), /no such table/);
    third.close();
  },
};

for (const [name, check] of Object.entries(CONTRACT)) {
  const run = () => withDirectory(async (root) => void (await check((path) => join(root, path))));
  test(`simulated disk: ${name}`, run);
  realTest(`real disk: ${name}`, run);
}

/** The contents that a file with the content "old" can have after `change` and a loss of power. */
async function outcomesOf(change: () => unknown) {
  const outcomes = new Set<string | undefined>();
  for (let tries = 0; tries < TRIES; tries++) {
    writeFileAtomic(PATH, "old");
    await change();
    currentProcess().host.disk.losePower();
    outcomes.add(readIfPresent(PATH));
  }
  return outcomes;
}

test("a loss of power takes only the changes that had no sync", async () => {
  assert.deepEqual(await outcomesOf(() => writeFileAtomic(PATH, "new")), new Set(["new"]));
  assert.deepEqual(await outcomesOf(() => replaceFile(PATH, "new")), new Set(["new"]));
  assert.deepEqual(await outcomesOf(() => removeFile(PATH)), new Set([undefined]));
  assert.deepEqual(await outcomesOf(() => fs.rmSync(PATH)), new Set(["old", undefined]));
  const torn = new Set(["", "n", "ne", "new", "old"]);
  assert.deepEqual(await outcomesOf(() => fs.writeFileSync(PATH, "new")), torn);
});

test("the kernel writes a change within 40 s without a sync", async () => {
  const outcomes = await outcomesOf(async () => {
    fs.writeFileSync("/other", "new");
    fs.renameSync("/other", PATH);
    await currentProcess().world.sleep(40_000);
  });
  assert.deepEqual(outcomes, new Set(["new"]));
});

test("a full disk refuses writes and commits, and keeps the earlier content", async () => {
  writeFileAtomic(PATH, "old");
  const database = new DatabaseSync("/db");
  database.exec("CREATE TABLE t (v); BEGIN; INSERT INTO t VALUES (1)");
  currentProcess().host.disk.isFull = true;
  assert.throws(() => writeFileAtomic(PATH, "new"), /the disk is full/);
  assert.throws(() => database.exec("COMMIT"), { errcode: 13 });
  assert.deepEqual([readIfPresent(PATH), fs.statfsSync(PATH).bavail], ["old", 0]);
  writeFileAtomic("/run/file", "in memory");
});

test("a killed process changes no file any more, and its database is free", async () => {
  const { host, world } = currentProcess();
  host.disk.delayMs = 100;
  writeFileAtomic(PATH, "old");
  const writer = host.spawn("writer", async () => {
    new DatabaseSync("/db").exec(LOCK);
    await replaceFile(PATH, "new");
  });
  await world.sleep(250);
  writer.kill();
  await world.sleep(1_000);
  assert.deepEqual([readIfPresent(PATH), readIfPresent(`${PATH}.new`)], ["old", "new"]);
  new DatabaseSync("/db").exec(LOCK);
});
