import assert from "node:assert/strict";
import { test } from "node:test";
import { FileSizes, workingBytes } from "./needed-space.ts";

function sizes(...pieces: readonly string[]): FileSizes {
  const found = new FileSizes();
  for (const piece of pieces) found.add(piece);
  return found;
}

const SOURCE = sizes("6", "0\t/v/d/big\n10\t/v/d/sm", "all\n74\t/v/d\n78\t/v\n");

test("a volume in use needs room for a second copy of its largest file", () => {
  assert.equal(workingBytes(SOURCE, sizes(), true), 60 * 1024);
});

test("an idle volume needs room only for the files that the target has, until they shrink", () => {
  assert.equal(workingBytes(SOURCE, sizes(), false), 0);
  assert.equal(workingBytes(SOURCE, sizes("50\t/v/d/small\n"), false), (10 + 40) * 1024);
});
