import assert from "node:assert/strict";
import { mkdtempSync, readdirSync, rmSync, statfsSync, statSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { PassThrough, Readable } from "node:stream";
import { text } from "node:stream/consumers";
import { type TestContext, test } from "node:test";
import { setImmediate } from "node:timers/promises";
import { ImageArchives } from "./image-archives.ts";

const ID = `sha256:${"a".repeat(64)}`;

function archivesOf(t: TestContext) {
  const directory = mkdtempSync(join(tmpdir(), "weft-archives-"));
  t.after(() => rmSync(directory, { recursive: true }));
  return { archives: new ImageArchives(directory), directory, files: () => readdirSync(directory) };
}

test("an archive counts only when it is complete, and only root can read it", async (t) => {
  const { archives, directory, files } = archivesOf(t);
  const stream = new PassThrough();
  const written = archives.write(ID, { stream, sizeBytes: 5 });
  while (files().length === 0) await setImmediate();
  assert.deepEqual([...(await archives.retain((id) => id === ID))], []);
  assert.equal(await archives.read(ID), undefined);
  stream.end("image");
  await written;
  assert.deepEqual([...(await archives.retain((id) => id === ID))], [ID]);
  assert.equal(await text((await archives.read(ID))?.stream ?? Readable.from([])), "image");
  assert.equal(statSync(join(directory, files()[0] ?? "")).mode & 0o777, 0o600);
});

test("a broken stream and a crash leave no file", async (t) => {
  const { archives, directory, files } = archivesOf(t);
  async function* broken() {
    yield "ima";
    throw new Error("the Engine has ended");
  }
  const stream = Readable.from(broken());
  await assert.rejects(archives.write(ID, { stream, sizeBytes: 5 }), /the Engine has ended/);
  assert.deepEqual(files(), []);
  writeFileSync(join(directory, `${"a".repeat(64)}.tar.new`), "ima");
  await archives.retain((id) => id === ID);
  assert.deepEqual(files(), []);
});

test("an archive that would fill the disk is refused, and so is a path in place of an ID", async (t) => {
  const { archives, files } = archivesOf(t);
  const huge = { stream: Readable.from(["image"]), sizeBytes: 2 ** 52 };
  await assert.rejects(archives.write(ID, huge), /has .* free, and needs/);
  await assert.rejects(archives.read("sha256:../node"), /is no image ID/);
  assert.deepEqual(files(), []);
});

test("archives that are written at the same time share the free space", async (t) => {
  const { archives, directory } = archivesOf(t);
  const { bavail, bsize } = statfsSync(directory);
  const sizeBytes = ((bavail * bsize - 512 * 2 ** 20) * 2) / 3;
  const writeSecond = () =>
    archives.write(`sha256:${"b".repeat(64)}`, { stream: Readable.from(["image"]), sizeBytes });
  const stream = new PassThrough();
  const first = archives.write(ID, { stream, sizeBytes });
  await assert.rejects(writeSecond(), /has .* free, and needs/);
  stream.end("image");
  await first;
  await assert.doesNotReject(writeSecond());
});
