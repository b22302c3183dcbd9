import assert from "node:assert/strict";
import { mkdirSync, mkdtempDisposableSync, readdirSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { it } from "node:test";
import { makePoints, mountsInside, type Point, removeEarlierPoints } from "./mount-points.ts";

const file = (path: string): Point => ({ kind: "file", path });
const namesIn = (path: string) => readdirSync(path, { recursive: true }).map(String).toSorted();

it("a mount point lies in the nearest mount above it", () => {
  const outer = { target: "/app/" };
  const others = ["/app/a/b", "/app/data", "/app/data/x", "/apple"].map((target) => ({ target }));
  assert.deepEqual([...mountsInside(outer, [outer, ...others]).keys()], ["a/b", "data"]);
});

it("earlier mount points go, but not a mounted one or a program's own file", async () => {
  using volume = mkdtempDisposableSync(join(tmpdir(), "weft-points-"));
  writeFileSync(join(volume.path, "lock"), "");
  const link: Point = { kind: "link", path: "link", target: "none" };
  await makePoints(volume.path, [file("a/old"), file("a/used"), file("lock"), link]);
  assert.deepEqual(namesIn(volume.path), ["a", "a/old", "a/used", "link", "lock"]);
  await removeEarlierPoints(volume.path, [], (path) => path === "a/used");
  assert.deepEqual(namesIn(volume.path), ["a", "a/used", "lock"]);
});

it("a link in a volume leads no change out of it", async () => {
  using directory = mkdtempDisposableSync(join(tmpdir(), "weft-points-"));
  const [volume, outside] = [join(directory.path, "volume"), join(directory.path, "outside")];
  for (const path of [volume, outside]) mkdirSync(path);
  await makePoints(outside, [file("kept")]);
  symlinkSync(outside, join(volume, "a"));
  symlinkSync(join(outside, "new"), join(volume, "b"));
  await makePoints(volume, [file("a/new"), file("a/sub/new"), file("b")]);
  await removeEarlierPoints(volume, [], () => false);
  assert.deepEqual(namesIn(outside), ["kept"]);
});
