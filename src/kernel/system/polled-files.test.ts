import assert from "node:assert/strict";
import { mkdtempSync, readdirSync, readlinkSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { PolledFiles } from "./polled-files.ts";

/** Open files of this process below a directory. */
function openBelow(directory: string): readonly string[] {
  return readdirSync("/proc/self/fd").flatMap((fd) => {
    try {
      const path = readlinkSync(`/proc/self/fd/${fd}`);
      return path.startsWith(directory) ? [path] : [];
    } catch {
      return []; // the descriptor of this listing
    }
  });
}

test("a polled file is opened once, shows its present content, and is closed when it is not wanted", () => {
  const directory = mkdtempSync(join(tmpdir(), "weft-polled-"));
  const [one, other] = [join(directory, "one"), join(directory, "other")];
  const files = new PolledFiles();
  try {
    assert.equal(files.read(one), undefined);
    writeFileSync(one, "1\n");
    writeFileSync(other, "2\n");
    assert.equal(files.read(one), "1");
    writeFileSync(one, "longer\n");
    assert.equal(files.read(one), "longer");
    assert.equal(files.read(other), "2");
    assert.deepEqual(openBelow(directory).toSorted(), [one, other]);
    writeFileSync(one, "1\n");
    const content = [
      ["1", false],
      ["2", true],
      ["11", true],
      ["", true],
    ] as const;
    for (const [text, isOther] of content) assert.equal(files.differs(one, text), isOther, text);
    assert.equal(files.differs(join(directory, "absent"), "1"), false);
    files.keep(new Set([other]));
    assert.deepEqual(openBelow(directory), [other]);
    files.close();
    assert.deepEqual(openBelow(directory), []);
  } finally {
    rmSync(directory, { recursive: true });
  }
});
