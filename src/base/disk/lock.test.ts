import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, readdirSync, rmSync, statSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { lockFile, lockNetworkNamespace } from "./lock.ts";

test("a locked file is refused to a second process, and free after release", () => {
  const directory = mkdtempSync(join(tmpdir(), "weft-lock-"));
  try {
    const path = join(directory, "deep", "lock");
    const first = lockFile(path, "taken");
    assert.throws(() => lockFile(path, "taken"), /^ConflictError: taken$/);
    first.release();
    lockFile(path, "taken").release();
  } finally {
    rmSync(directory, { recursive: true });
  }
});

test("a lock needs no space on the disk", () => {
  const directory = mkdtempSync(join(tmpdir(), "weft-lock-"));
  try {
    const lock = lockFile(join(directory, "lock"), "taken");
    assert.deepEqual(readdirSync(directory), ["lock"]);
    assert.equal(statSync(join(directory, "lock")).size, 0);
    lock.release();
  } finally {
    rmSync(directory, { recursive: true });
  }
});

test("a lock ends with its process, and not with garbage collection", async () => {
  const directory = mkdtempSync(join(tmpdir(), "weft-lock-"));
  const path = join(directory, "lock");
  const holder = spawn(
    process.execPath,
    [
      "--expose-gc",
      "--input-type=module",
      "-e",
      `const { lockFile } = await import(${JSON.stringify(new URL("./lock.ts", import.meta.url).href)});
       lockFile(${JSON.stringify(path)}, "taken");
       setImmediate(() => { gc(); console.log("locked"); setInterval(() => {}, 1000); });`,
    ],
    { stdio: ["ignore", "pipe", "inherit"] },
  );
  try {
    await once(holder.stdout, "data");
    assert.throws(() => lockFile(path, "taken"), /taken/);
    holder.kill("SIGKILL");
    await once(holder, "exit");
    lockFile(path, "taken").release();
  } finally {
    holder.kill("SIGKILL");
    rmSync(directory, { recursive: true });
  }
});

test("a name in the network namespace is refused to a second process", async () => {
  const name = `weft-test-${process.pid}`;
  const first = await lockNetworkNamespace(name, "taken");
  await assert.rejects(lockNetworkNamespace(name, "taken"), /taken/);
  first.release();
});
