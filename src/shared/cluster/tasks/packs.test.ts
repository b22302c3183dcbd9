import assert from "node:assert/strict";
import { it } from "node:test";
import { decodePack, encodePack, type PackEntry, privateEntriesOf } from "./packs.ts";

const directory = (path: string, mode = 0o755): PackEntry => ({ kind: "directory", path, mode });
const file = (path: string, mode = 0o644): PackEntry => ({
  kind: "file",
  path,
  mode,
  data: Buffer.from(`${path}\n`),
});

it("no entry leads out of a pack, and a missing part is noticed", () => {
  const link: PackEntry = { kind: "link", path: "etc", target: "/etc" };
  const good = [directory("."), link, directory("a"), file("a/b")];
  assert.deepEqual(decodePack(encodePack(good)), good);
  assert.throws(() => decodePack(encodePack(good).subarray(0, -1)), /damaged/);
  for (const path of ["../x", "/x", "etc/passwd", "a/..", "a/b/c", "a/b", "etc", "."])
    assert.throws(() => decodePack(encodePack([...good, file(path)])), /damaged/, path);
});

it("a file in a closed directory is private", () => {
  const entries = [directory("."), file("a"), file("b", 0o640), directory("c", 0o700), file("c/d")];
  assert.deepEqual(
    privateEntriesOf(entries).map(({ path }) => path),
    ["b", "c", "c/d"],
  );
});
