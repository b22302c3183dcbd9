import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import fs, { mkdtempSync, readdirSync, rmSync, statSync, writeFileSync } from "node:fs";
import { syncBuiltinESMExports } from "node:module";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { PassThrough, Readable } from "node:stream";
import { buffer } from "node:stream/consumers";
import { type TestContext, test } from "node:test";
import { setImmediate } from "node:timers/promises";
import { layerKeysOf } from "../../../shared/protocol/layer-keys.ts";
import { withoutTags } from "../../engine/docker/untagged-archive.ts";
import { FakeImages } from "../../engine/testing/fake-images.ts";
import { ImageArchives } from "./image-archives.ts";

const [ONE, TWO] = [`sha256:${"a".repeat(64)}`, `sha256:${"b".repeat(64)}`];

function archivesOf(t: TestContext) {
  const directory = mkdtempSync(join(tmpdir(), "weft-archives-"));
  t.after(() => rmSync(directory, { recursive: true }));
  const [archives, engine] = [new ImageArchives(directory), new FakeImages()];
  engine.all.add(ONE).add(TWO);
  engine.layersOf = (imageID) => ["system", imageID === ONE ? "one" : "two", "system"];
  return {
    archives,
    engine,
    directory,
    files: () => readdirSync(directory),
    write: (imageID: string) =>
      archives.write(
        imageID,
        async (blobs) => (await engine.export(imageID, blobs)) ?? assert.fail(),
      ),
    retained: async (...imageIDs: string[]) => [
      ...(await archives.retain((id) => imageIDs.includes(id))),
    ],
    /** The layers that GNU tar finds in the archive, after the filter of a receiver. */
    layersIn: async (imageID: string, layerKeys: readonly string[] = []) => {
      const { chunks } = archives.read(imageID, layerKeys) ?? assert.fail("no archive");
      const input = await buffer(withoutTags(chunks));
      return execFileSync("tar", ["-xO"], { input, encoding: "utf8" }).match(/<[a-z]+>/g);
    },
  };
}

test("an archive counts only when it is complete, and only root can read it", async (t) => {
  const { archives, engine, directory, files, write, retained, layersIn } = archivesOf(t);
  const config = new PassThrough();
  engine.configOf = () => config;
  const written = write(ONE);
  while (files().length === 0) await setImmediate();
  assert.deepEqual(await retained(ONE), []);
  assert.equal(archives.read(ONE), undefined);
  config.end("{}");
  await written;
  assert.deepEqual(await retained(ONE), [ONE]);
  assert.deepEqual(await layersIn(ONE), ["<system>", "<one>"]);
  for (const name of files()) assert.equal(statSync(join(directory, name)).mode & 0o777, 0o600);
});

test("a layer is stored once, and goes with its last image", async (t) => {
  const { files, write, retained, layersIn } = archivesOf(t);
  await write(ONE);
  const count = files().length;
  await write(TWO);
  // The list, the manifest, the configuration and the new layer.
  assert.equal(files().length, count + 4);
  assert.deepEqual(await retained(TWO), [TWO]);
  assert.equal(files().length, count);
  assert.deepEqual(await layersIn(TWO), ["<system>", "<two>"]);
  await retained();
  assert.deepEqual(files(), []);
});

test("a layer stays while a write may have it", async (t) => {
  const { archives, engine, write, retained, layersIn } = archivesOf(t);
  await write(ONE);
  await archives.write(TWO, async (blobs) => {
    const parts = (await engine.export(TWO, blobs)) ?? assert.fail();
    await retained(TWO);
    return parts;
  });
  assert.deepEqual(await layersIn(TWO), ["<system>", "<two>"]);
});

test("an archive lacks the receiver's layers, unless a higher layer has the same content", async (t) => {
  const { engine, write, layersIn } = archivesOf(t);
  await write(ONE);
  assert.deepEqual(await layersIn(ONE, layerKeysOf(["system"])), ["<one>", "<system>"]);
  assert.deepEqual(await layersIn(ONE, layerKeysOf(["system", "one"])), ["<system>"]);
  assert.equal(await layersIn(ONE, layerKeysOf(engine.layersOf(ONE))), null);
});

test("an archive with a lost, cut or changed file does not count, until the next write", async (t) => {
  const { archives, directory, files, write, retained, layersIn } = archivesOf(t);
  await write(ONE);
  for (const name of files()) {
    const path = join(directory, name);
    for (const damage of [rmSync, () => writeFileSync(path, "{")]) {
      damage(path);
      assert.deepEqual(await retained(ONE), []);
      await write(ONE);
    }
    if (!name.endsWith(".blob")) continue;
    writeFileSync(path, Buffer.alloc(statSync(path).size));
    await assert.rejects(layersIn(ONE), /was damaged/);
    assert.equal(archives.has(ONE), false);
    await write(ONE);
  }
  assert.deepEqual(await retained(ONE), [ONE]);
});

test("an archive of the earlier format is kept and sent whole, until a write replaces it", async (t) => {
  const { archives, directory, files, write, retained } = archivesOf(t);
  const name = `${"a".repeat(64)}.tar`;
  writeFileSync(join(directory, name), "the output of docker save");
  assert.deepEqual(await retained(ONE), [ONE]);
  const { chunks } = archives.read(ONE) ?? assert.fail("no archive");
  assert.equal((await buffer(chunks)).toString(), "the output of docker save");
  await write(ONE);
  assert.ok(!files().includes(name));
});

test("a broken export and a crash leave no file", async (t) => {
  const { engine, directory, files, write, retained } = archivesOf(t);
  engine.configOf = async function* () {
    yield Buffer.from("ima");
    throw new Error("the Engine has ended");
  };
  await assert.rejects(write(ONE), /the Engine has ended/);
  assert.deepEqual(files(), []);
  writeFileSync(join(directory, `${"a".repeat(64)}.json.new`), "{");
  await retained(ONE);
  assert.deepEqual(files(), []);
});

test("a write stops before it fills the disk, and a path is no ID", async (t) => {
  const { archives, engine, files, write } = archivesOf(t);
  let freeMiB = 600;
  t.mock.method(fs.promises, "statfs", async () => ({ bavail: freeMiB, bsize: 2 ** 20 }));
  syncBuiltinESMExports();
  t.after(() => {
    t.mock.restoreAll();
    syncBuiltinESMExports();
  });
  function* chunks() {
    for (; freeMiB > 0; freeMiB -= 4) yield Buffer.alloc(4 * 2 ** 20);
  }
  engine.configOf = () => Readable.from(chunks(), { highWaterMark: 1 });
  await assert.rejects(write(ONE), /has less than 512 ?MiB free/);
  assert.ok(freeMiB > 480, `${freeMiB} MiB are left`);
  assert.throws(() => archives.read("sha256:../node"), /is no digest/);
  assert.deepEqual(files(), []);
});
