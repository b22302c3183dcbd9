import assert from "node:assert/strict";
import { test } from "node:test";
import { proportionalBytesOf } from "./footprint.ts";

function mapping(offsetAndFile: string, rss: number, anonymous: number): string {
  const head = `7f00a000-7f00b000 r-xp ${offsetAndFile}`;
  return `${head}\nRss:   ${rss} kB\nPss:   1 kB\nAnonymous:   ${anonymous} kB\n`;
}

test("code that two processes share counts once, and their own pages count for each", () => {
  const processOf = (code: number, heap: number) =>
    mapping("00001000 fe:01 17   /usr/bin/node", code, 0) +
    mapping("00009000 fe:01 17   /usr/bin/node", 30, 10) +
    mapping("00000000 00:00 0   [heap]", heap, heap);
  const smaps = processOf(4_000, 500) + processOf(3_000, 200);
  assert.equal(proportionalBytesOf(smaps), (4_000 + 20 + 2 * 10 + 500 + 200) * 1_024);
});
