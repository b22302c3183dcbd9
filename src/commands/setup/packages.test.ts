import assert from "node:assert/strict";
import { mkdtempDisposableSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { basename, join } from "node:path";
import { test } from "node:test";
import { areNeighbours, compareVersions, findPackages } from "./packages.ts";

test("a directory gives the packages of its newest release, and no other file", () => {
  using directory = mkdtempDisposableSync(join(tmpdir(), "packages-"));
  const found = (name = "") =>
    findPackages(join(directory.path, name)).map(({ file }) => basename(file));
  assert.throws(found, /'make deb'/);
  const newest = ["weft-0.10.0-1.x86_64.rpm", "weft_0.10.0~20270101000000.abc1234_amd64.deb"];
  const others = [
    "weft_0.9.0_arm64.deb",
    "SHA256SUMS",
    "weft-0.11.0-amd64.tar.gz",
    "weft_0.11.0_amd64.deb.asc",
  ];
  for (const name of [...newest, ...others]) writeFileSync(join(directory.path, name), "");
  assert.deepEqual(found(), newest);
  assert.deepEqual(found("weft_0.9.0_arm64.deb"), ["weft_0.9.0_arm64.deb"]);
});

test("a build sorts before its release, and after the previous one", () => {
  const sorted = [
    "",
    "0.4.0",
    "0.5.0~20261229.f0",
    "0.5.0~20270101.0a",
    "0.5.0",
    "0.5.1",
    "0.10.0",
    "1.0.0",
  ];
  assert.deepEqual(sorted.toReversed().sort(compareVersions), sorted);
});

test("releases are neighbours unless one lies between them", () => {
  const all = ["0.3.9", "0.4.0~1.a", "0.5.7", "0.6.1", "0.7.0", "1.1.0"];
  assert.deepEqual(
    all.filter((version) => areNeighbours("0.5.0", version)),
    all.slice(1, 4),
  );
});
