import assert from "node:assert/strict";
import { mkdtempDisposable, open, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { archiveToFile } from "./volume-archive.ts";

test("an archive that outgrows its room ends there, and has no size", async () => {
  await using volume = await mkdtempDisposable(join(tmpdir(), "weft-volume-"));
  await using disk = await mkdtempDisposable(join(tmpdir(), "weft-disk-"));
  await writeFile(join(volume.path, "large"), Buffer.alloc(1_000_000, 1));
  await using file = await open(join(disk.path, "archive"), "w");
  const room = { fd: file.fd, bytesMax: 500_000 };
  assert.equal(await archiveToFile(volume.path, room, new AbortController().signal), undefined);
  assert.equal((await file.stat()).size, room.bytesMax);
});
